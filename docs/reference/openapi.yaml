openapi: 3.1.0
info:
  title: Troupe admin API
  version: unreleased
  description: |
    Every node serves this API at `metrics.listen`. Use the Kafka protocol to manage topics, groups, users and ACLs.

    With an authorizer, GET requests require Describe on the cluster, and changes require Alter. Remote requests with
    credentials require HTTPS. The security guide describes when anonymous requests are allowed. Changes take effect
    without confirmation. Clients must ignore unknown response fields.

    The `/console/`, `/debug/` and `/dev/` paths are not part of this API.
servers:
  - url: http://localhost:9094
security:
  - password: []
  - token: []
  - certificate: []
paths:
  /admin/status:
    get:
      operationId: getClusterStatus
      summary: Get cluster health, nodes and current problems
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/health.Cluster"}
        default: {$ref: "#/components/responses/Error"}
  /admin/moves:
    get:
      operationId: listMoves
      summary: List active and planned replica moves
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/controller.ClusterStatus"}
        default: {$ref: "#/components/responses/Error"}
  /admin/can-restart:
    get:
      operationId: checkRestart
      summary: Check whether a node can be stopped safely
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/httpapi.CanRestartResponse"}
        default: {$ref: "#/components/responses/Error"}
  /admin/maintenance:
    post:
      operationId: setMaintenance
      summary: Enable or disable maintenance mode
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
        - name: "on"
          in: query
          description: Whether to move leadership off the node.
          required: true
          schema: {type: boolean}
          example: true
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/decommission:
    get:
      operationId: planDecommission
      summary: Validate the removal of a node without starting it
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/httpapi.DecommissionPlan"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: decommission
      summary: Start draining a node and permanently remove it
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
        - name: cancel
          in: query
          description: Cancel decommissioning instead.
          schema: {type: boolean}
          example: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/replace:
    get:
      operationId: planReplacement
      summary: Preview the consequences of declaring a node's disk lost
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/controller.Replacement"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: replace
      summary: Declare a node's disk permanently lost
      parameters:
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
        - name: incarnation
          in: query
          description: The disk identity from the preview. If omitted, any disk matches.
          schema: {type: string}
          example: "1"
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/recover:
    get:
      operationId: planRecovery
      summary: Plan recovery from permanent quorum loss
      parameters:
        - name: lost
          in: query
          description: Comma-separated IDs of permanently lost nodes. Omit it if all nodes are up.
          schema: {type: string}
          example: ""
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/recovery.Plan"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: recover
      summary: Execute a recovery plan, which may lose acknowledged records
      parameters:
        - name: lost
          in: query
          description: Comma-separated IDs of permanently lost nodes. Omit it if all nodes are up.
          schema: {type: string}
          example: ""
        - name: plan
          in: query
          description: ID of the reviewed plan. The request fails if the plan has changed.
          required: true
          schema: {type: string}
          example: a1b2c3
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/recovery.Plan"}
        default: {$ref: "#/components/responses/Error"}
  /admin/topic:
    get:
      operationId: listReplicas
      summary: List the role and lag of every replica of a topic
      parameters:
        - name: topic
          in: query
          description: Topic name.
          required: true
          schema: {type: string}
          example: orders
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: [array, "null"], items: {$ref: "#/components/schemas/controller.ReplicaStatus"}}
        default: {$ref: "#/components/responses/Error"}
  /admin/read-replicas:
    post:
      operationId: setReadReplicas
      summary: Set the number of read-only replicas per partition
      parameters:
        - name: topic
          in: query
          description: Topic name.
          required: true
          schema: {type: string}
          example: orders
        - name: count
          in: query
          description: Number of read-only replicas.
          required: true
          schema: {type: integer}
          example: 0
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/promote:
    post:
      operationId: promoteReplica
      summary: Promote a read-only replica to a voter
      parameters:
        - name: topic
          in: query
          description: Topic name.
          required: true
          schema: {type: string}
          example: orders
        - name: partition
          in: query
          description: Partition index.
          required: true
          schema: {type: integer}
          example: 0
        - name: node
          in: query
          description: Node ID.
          required: true
          schema: {type: integer}
          example: 2
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirrors:
    get:
      operationId: listMirrors
      summary: List the mirrors and their lag
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/mirror.Summary"}}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror:
    get:
      operationId: getMirror
      summary: Describe a mirror and its partitions
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/mirror.Status"}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/create:
    post:
      operationId: createMirror
      summary: Create a mirror
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/mirror.Definition"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/update:
    post:
      operationId: updateMirror
      summary: Replace the source settings or options of a mirror
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/mirror.Definition"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/attach:
    post:
      operationId: attachMirrorTopic
      summary: Make an existing topic a read-only part of a mirror
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/mirror.Attachment"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/pause:
    post:
      operationId: pauseMirror
      summary: Pause a mirror
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/resume:
    post:
      operationId: resumeMirror
      summary: Resume a mirror
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/promote:
    post:
      operationId: promoteMirror
      summary: Promote a mirror or fail over, unless the response lists blockers
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/mirror.PromoteOptions"}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/mirror.Status"}
        default: {$ref: "#/components/responses/Error"}
  /admin/mirror/delete:
    post:
      operationId: deleteMirror
      summary: Delete a mirror that has no read-only topics
      parameters:
        - {name: mirror, in: query, required: true, description: Mirror name., schema: {type: string}, example: old}
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/pins:
    get:
      operationId: listPins
      summary: List the manually assigned partitions that automatic balancing skips
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema:
                type: array
                items: {$ref: "#/components/schemas/httpapi.PinnedPartition"}
        default: {$ref: "#/components/responses/Error"}
  /admin/backups:
    get:
      operationId: listBackups
      summary: List the restore points in the bucket, with this cluster's backup status
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/httpapi.BackupList"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createBackup
      summary: Create a restore point
      parameters:
        - name: full
          in: query
          description: Upload all records again.
          schema: {type: boolean}
          example: false
        - name: dry-run
          in: query
          description: Return the plan without executing it.
          schema: {type: boolean}
          example: true
      responses:
        "200":
          description: One event per second. The last event has a report, and an error if the operation failed.
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/httpapi.BackupEvent"}
        default: {$ref: "#/components/responses/Error"}
  /admin/backups/verify:
    post:
      operationId: verifyBackup
      summary: Report the missing and corrupt objects of a restore point
      parameters:
        - name: cluster
          in: query
          description: ID of the cluster that created the backup. The default is this cluster.
          schema: {type: string}
          example: MkU3OEVBNTcwNTJENDM2Qg
        - name: point
          in: query
          description: Restore point ID. The default is the latest matching point.
          schema: {type: string}
          example: 0000000042-20270131T085500Z-9f3a1c2e
        - name: before
          in: query
          description: Latest acceptable time of the restore point.
          schema: {type: string, format: date-time}
          example: "2027-01-31T09:00:00Z"
        - name: topic
          in: query
          description: Select only this topic.
          schema: {type: string}
          example: orders
        - name: resume-from
          in: query
          description: Omit topics whose names sort before this name.
          schema: {type: string}
          example: orders
        - name: dry-run
          in: query
          description: Return the plan without executing it.
          schema: {type: boolean}
          example: true
      responses:
        "200":
          description: One event per second. The last event has a report, and an error if the operation failed.
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/httpapi.BackupEvent"}
        default: {$ref: "#/components/responses/Error"}
  /admin/backups/restore:
    post:
      operationId: restoreBackup
      summary: Restore a topic or a cluster, or resume an interrupted restore
      parameters:
        - name: cluster
          in: query
          description: ID of the cluster that created the backup. The default is this cluster.
          schema: {type: string}
          example: MkU3OEVBNTcwNTJENDM2Qg
        - name: point
          in: query
          description: Restore point ID. The default is the latest matching point.
          schema: {type: string}
          example: 0000000042-20270131T085500Z-9f3a1c2e
        - name: before
          in: query
          description: Latest acceptable time of the restore point.
          schema: {type: string, format: date-time}
          example: "2027-01-31T09:00:00Z"
        - name: topic
          in: query
          description: Select only this topic.
          schema: {type: string}
          example: orders
        - name: all
          in: query
          description: Restore the whole cluster. Required unless topic is set.
          schema: {type: boolean}
          example: false
        - name: as
          in: query
          description: New name for the topic.
          schema: {type: string}
          example: orders-old
        - name: replication-factor
          in: query
          description: The default is the original replication factor.
          schema: {type: integer}
          example: 3
        - name: set
          in: query
          description: Topic setting to override, as name=value. May be repeated.
          schema: {type: string}
          example: retention.ms=-1
        - name: skip-offsets
          in: query
          description: Do not restore group and share offsets.
          schema: {type: boolean}
          example: false
        - name: skip-existing
          in: query
          description: Omit existing topics instead of failing.
          schema: {type: boolean}
          example: false
        - name: dry-run
          in: query
          description: Return the plan without executing it.
          schema: {type: boolean}
          example: true
      responses:
        "200":
          description: One event per second. The last event has a report, and an error if the operation failed.
          content:
            application/x-ndjson:
              schema: {$ref: "#/components/schemas/httpapi.BackupEvent"}
        default: {$ref: "#/components/responses/Error"}
  /admin/unpin:
    post:
      operationId: unpin
      summary: Resume automatic balancing of manually assigned partitions
      parameters:
        - name: topic
          in: query
          description: Topic name. Required unless all is true.
          schema: {type: string}
          example: orders
        - name: all
          in: query
          description: Unpin every topic.
          schema: {type: boolean}
          example: false
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: object}
        default: {$ref: "#/components/responses/Error"}
  /admin/connections:
    get:
      operationId: listConnections
      summary: List this node's Kafka client connections
      parameters:
        - name: find
          in: query
          description: Return only connections that match this text.
          schema: {type: string}
          example: troupe
        - name: count
          in: query
          description: Maximum number of connections. The default is 1,000 and the limit is 10,000.
          schema: {type: integer}
          example: 10
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {type: [array, "null"], items: {$ref: "#/components/schemas/server.Client"}}
        default: {$ref: "#/components/responses/Error"}
  /healthz:
    get:
      operationId: checkLiveness
      summary: Check that the process is running
      security: []
      responses:
        "200":
          description: Success.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /readyz:
    get:
      operationId: checkReadiness
      summary: Check that this node is ready for clients (status 503 if not)
      security: []
      responses:
        "200":
          description: Success.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /admin/node:
    get:
      operationId: getNodeStatus
      summary: Get this node's status
      responses:
        "200":
          description: Success.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/status.Status"}
        default: {$ref: "#/components/responses/Error"}
  /metrics:
    get:
      operationId: getMetrics
      summary: Get Prometheus metrics (public if metrics.allow.anonymous is set)
      responses:
        "200":
          description: Success.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
  /log/level:
    get:
      operationId: getLogLevel
      summary: Get this node's log level (local requests only)
      responses:
        "200":
          description: Success.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: setLogLevel
      summary: Set this node's log level until it restarts
      requestBody:
        required: true
        content:
          text/plain: {schema: {type: string, enum: [debug, info, warn, error]}}
      responses:
        "200":
          description: Success.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    password: {type: http, scheme: basic, description: A SCRAM or PLAIN user.}
    token: {type: http, scheme: bearer, description: The admin.token setting or the node's local token.}
    certificate: {type: mutualTLS, description: Requires listener.name.https.ssl.client.auth.}
  responses:
    Error:
      description: |
        The body states the cause.

        - 400: A parameter is invalid, or the cluster rejected the change.
        - 401: Credentials are missing or invalid.
        - 403: A permission is missing, or the request is cross-site or has unencrypted credentials.
        - 429: The rate limit is exceeded. Retry after the time in the Retry-After header.
        - 503: The operation failed or timed out. A change may still take effect.
      content:
        text/plain: {schema: {type: string}}
  # Generated from here by: go test ./cmd/troupe -run TestAdminAPISchemasAreDocumented -update
  schemas:
    backup.PointInfo:
      type: object
      properties:
        cluster_id: {type: string}
        id: {type: string}
        sequence: {type: integer, format: uint64}
        time_ms: {type: integer, format: int64}
    backup.Progress:
      type: object
      properties:
        phase: {type: string}
        done: {type: integer, format: int64}
        total: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    backup.Report:
      type: object
      properties:
        point: {$ref: "#/components/schemas/backup.PointInfo"}
        topics: {type: [array, "null"], items: {$ref: "#/components/schemas/backup.TopicReport"}}
        acls: {type: integer, format: int64}
        quotas: {type: integer, format: int64}
        credentials: {type: integer, format: int64}
        warnings: {type: [array, "null"], items: {type: string}}
        problems: {type: [array, "null"], items: {type: string}}
    backup.Status:
      type: object
      properties:
        enabled: {type: boolean}
        interval_ms: {type: integer, format: int64}
        latest: {$ref: "#/components/schemas/backup.PointInfo"}
        age_ms: {type: integer, format: int64}
        error: {type: string}
        progress: {$ref: "#/components/schemas/backup.Progress"}
    backup.TopicReport:
      type: object
      properties:
        name: {type: string}
        action: {type: string}
        partitions: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    controller.ClusterStatus:
      type: object
      properties:
        ClusterID: {type: string}
        MetaLeader: {type: integer, format: int32}
        Nodes: {type: [array, "null"], items: {$ref: "#/components/schemas/supervisor.NodeStatus"}}
        Moving: {type: [array, "null"], items: {$ref: "#/components/schemas/supervisor.MoveStatus"}}
        Planned: {type: [array, "null"], items: {$ref: "#/components/schemas/supervisor.Move"}}
        BytesLeft: {type: integer, format: int64}
        BytesPerSec: {type: number}
        Refused: {type: [array, "null"], items: {$ref: "#/components/schemas/supervisor.RejectedChange"}}
        Lost: {type: [array, "null"], items: {$ref: "#/components/schemas/replicamgr.Loss"}}
    controller.Replacement:
      type: object
      properties:
        consequences: {type: [array, "null"], items: {type: string}}
        incarnation: {type: string}
        draining: {type: boolean}
    controller.ReplicaStatus:
      type: object
      properties:
        partition: {type: integer, format: int32}
        node: {type: integer, format: int32}
        replica: {type: integer, format: uint64}
        role: {type: string}
        up: {type: boolean}
        in_sync: {type: boolean}
        coming: {type: boolean}
        lag_entries: {type: integer, format: int64}
        behind_ms: {type: integer, format: int64}
    diagnosis.Finding:
      type: object
      properties:
        code: {type: string}
        fault: {type: boolean}
        cause: {type: string}
        evidence: {type: [array, "null"], items: {type: string}}
        remedies: {type: [array, "null"], items: {type: string}}
        nodes: {type: [array, "null"], items: {type: integer, format: int32}}
    health.Cluster:
      type: object
      properties:
        cluster_id: {type: string}
        healthy: {type: boolean}
        metadata_leader: {type: integer, format: int32}
        features: {type: [object, "null"], additionalProperties: {type: integer, format: int16}}
        nodes: {type: [array, "null"], items: {$ref: "#/components/schemas/health.Node"}}
        partitions: {$ref: "#/components/schemas/health.Partitions"}
        problems: {type: [array, "null"], items: {$ref: "#/components/schemas/health.Problem"}}
        findings: {type: [array, "null"], items: {$ref: "#/components/schemas/diagnosis.Finding"}}
        recoveries: {type: [array, "null"], items: {$ref: "#/components/schemas/metadata.Recovery"}}
    health.Node:
      type: object
      properties:
        id: {type: integer, format: int32}
        up: {type: boolean}
        state: {type: string}
        version: {type: string}
        rack: {type: string}
        kafka: {type: string}
        metadata_voter: {type: boolean}
        replicas: {type: integer, format: int64}
        preferred_leaders: {type: integer, format: int64}
        leaders: {type: integer, format: int64}
        disk_used_bytes: {type: integer, format: int64}
        disk_free_bytes: {type: integer, format: int64}
    health.Partitions:
      type: object
      properties:
        total: {type: integer, format: int64}
        leaderless: {type: integer, format: int64}
        under_replicated: {type: integer, format: int64}
        moving: {type: integer, format: int64}
        quarantined: {type: integer, format: int64}
        lagging: {type: integer, format: int64}
        read_replicas: {type: integer, format: int64}
    health.Problem:
      type: object
      properties:
        kind: {type: string}
        node: {type: integer, format: int32}
        partition: {type: string}
        replica: {type: integer, format: uint64}
        since_ms: {type: integer, format: int64}
        reason: {type: string}
        because: {type: [array, "null"], items: {type: integer, format: int32}}
    httpapi.BackupEvent:
      type: object
      properties:
        progress: {$ref: "#/components/schemas/backup.Progress"}
        report: {anyOf: [{$ref: "#/components/schemas/backup.Report"}, {type: "null"}]}
        error: {type: string}
    httpapi.BackupList:
      type: object
      properties:
        cluster_id: {type: string}
        status: {anyOf: [{$ref: "#/components/schemas/backup.Status"}, {type: "null"}]}
        points: {type: [array, "null"], items: {$ref: "#/components/schemas/backup.PointInfo"}}
        restoring: {type: [object, "null"], additionalProperties: {type: string}}
    httpapi.CanRestartResponse:
      type: object
      properties:
        safe: {type: boolean}
        reasons: {type: [array, "null"], items: {type: string}}
    httpapi.DecommissionPlan:
      type: object
      properties:
        cluster_id: {type: string}
        replicas: {type: integer, format: int64}
    httpapi.PinnedPartition:
      type: object
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        replicas: {type: [array, "null"], items: {type: integer, format: int32}}
    metadata.MirrorOptions:
      type: object
      properties:
        topics: {type: string}
        exclude_topics: {type: string}
        groups: {type: string}
        acls: {type: boolean}
        follow_log_start: {type: boolean}
        bytes_per_second: {type: integer, format: int64}
        sync_interval_ms: {type: integer, format: int64}
    metadata.MirrorSource:
      type: object
      properties:
        brokers: {type: [array, "null"], items: {type: string}}
        tls: {type: boolean}
        skip_verify: {type: boolean}
        ca: {type: string}
        certificate: {type: string}
        key: {type: string}
        mechanism: {type: string}
        user: {type: string}
        password: {type: string}
        token_auth: {type: boolean}
    metadata.RecoveredRaftGroup:
      type: object
      properties:
        Shard: {type: integer, format: uint64}
        Name: {type: string}
        Node: {type: integer, format: int32}
        HighWatermark: {type: integer, format: int64}
    metadata.Recovery:
      type: object
      properties:
        At: {type: integer, format: int64}
        Lost: {type: [array, "null"], items: {type: integer, format: int32}}
        Shards: {type: [array, "null"], items: {$ref: "#/components/schemas/metadata.RecoveredRaftGroup"}}
        Gone: {type: [array, "null"], items: {type: string}}
    metadata.Target:
      type: object
      properties:
        Node: {type: integer, format: int32}
        Role: {type: integer, format: uint8}
    mirror.AbortedTransaction:
      type: object
      properties:
        producer_id: {type: integer, format: int64}
        first_offset: {type: integer, format: int64}
    mirror.Attachment:
      type: object
      properties:
        id: {type: string}
        source_id: {type: string}
        shared: {type: [array, "null"], items: {type: integer, format: int64}}
        cutover: {type: integer, format: uint64}
        dry_run: {type: boolean}
    mirror.Definition:
      type: object
      properties:
        source: {anyOf: [{$ref: "#/components/schemas/metadata.MirrorSource"}, {type: "null"}]}
        options: {anyOf: [{$ref: "#/components/schemas/metadata.MirrorOptions"}, {type: "null"}]}
        source_cluster_id: {type: string}
        paused: {type: boolean}
    mirror.PartitionStatus:
      type: object
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        state: {type: string}
        epoch: {type: integer, format: int32}
        end: {type: integer, format: int64}
        source_end: {type: integer, format: int64}
        lag: {type: integer, format: int64}
        lag_seconds: {type: number}
        diverged: {type: boolean}
        transactions: {type: integer, format: int64}
        aborted: {type: [array, "null"], items: {$ref: "#/components/schemas/mirror.AbortedTransaction"}}
        error: {type: string}
    mirror.PromoteOptions:
      type: object
      properties:
        dry_run: {type: boolean}
        force: {type: boolean}
        quiet_ms: {type: integer, format: int64}
        allow_active_groups: {type: boolean}
    mirror.Status:
      type: object
      properties:
        name: {type: string}
        state: {type: string}
        source: {type: string}
        partition_count: {type: integer, format: int64}
        failing: {type: integer, format: int64}
        lag: {type: integer, format: int64}
        lag_unknown: {type: integer, format: int64}
        lag_seconds: {type: number}
        id: {type: integer, format: uint64}
        cluster_id: {type: string}
        source_cluster_id: {type: string}
        options: {$ref: "#/components/schemas/metadata.MirrorOptions"}
        sync: {$ref: "#/components/schemas/mirror.SyncStatus"}
        topics: {type: [array, "null"], items: {$ref: "#/components/schemas/mirror.TopicStatus"}}
        partitions: {type: [array, "null"], items: {$ref: "#/components/schemas/mirror.PartitionStatus"}}
        blockers: {type: [array, "null"], items: {type: string}}
    mirror.Summary:
      type: object
      properties:
        name: {type: string}
        state: {type: string}
        source: {type: string}
        partition_count: {type: integer, format: int64}
        failing: {type: integer, format: int64}
        lag: {type: integer, format: int64}
        lag_unknown: {type: integer, format: int64}
        lag_seconds: {type: number}
    mirror.SyncStatus:
      type: object
      properties:
        at: {type: integer, format: int64}
        groups: {type: integer, format: int64}
        moved_groups: {type: [array, "null"], items: {type: string}}
        problems: {type: [array, "null"], items: {type: string}}
    mirror.TopicStatus:
      type: object
      properties:
        name: {type: string}
        id: {type: string}
        source_id: {type: string}
    recovery.Plan:
      type: object
      properties:
        id: {type: string}
        lost_nodes: {type: [array, "null"], items: {type: integer, format: int32}}
        shards: {type: [array, "null"], items: {$ref: "#/components/schemas/recovery.Step"}}
        gone: {type: [array, "null"], items: {type: string}}
        untouched: {type: integer, format: int64}
    recovery.Step:
      type: object
      properties:
        shard: {type: integer, format: uint64}
        partition: {type: string}
        node: {type: integer, format: int32}
        replica: {type: integer, format: uint64}
        lost_replicas: {type: [array, "null"], items: {type: integer, format: uint64}}
        replicas_left: {type: integer, format: int64}
        voters: {type: integer, format: int64}
        high_watermark: {type: integer, format: int64}
        uncommitted_entries: {type: integer, format: uint64}
        term: {type: integer, format: uint64}
        then: {type: [array, "null"], items: {}}
    replicamgr.Loss:
      type: object
      properties:
        Shard: {type: integer, format: uint64}
        Replica: {type: integer, format: uint64}
        Topic: {type: string}
        Partition: {type: integer, format: int32}
        Cause: {type: string}
        Refused: {type: string}
    server.Client:
      type: object
      properties:
        listener: {type: string}
        address: {type: string}
        principal: {type: string}
        client_id: {type: string}
        software: {type: string}
        since: {type: string}
        waiting: {type: integer, format: int64}
    status.Status:
      type: object
      properties:
        Node: {type: integer, format: int32}
        ClusterID: {type: string}
        MetaLeader: {type: integer, format: int32}
        Replicas: {type: integer, format: int64}
        Leaders: {type: integer, format: int64}
        Leaderless: {type: integer, format: int64}
        Astray: {type: integer, format: int64}
        Behind: {type: integer, format: int64}
        Quarantined: {type: integer, format: int64}
        Restored: {type: integer, format: int64}
        Draining: {type: boolean}
        Disk: {type: string}
        DiskFree: {type: integer, format: int64}
        InFlight: {type: [object, "null"], additionalProperties: {type: integer, format: int64}}
        Joined: {type: boolean}
    supervisor.DrainStatus:
      type: object
      properties:
        Partitions: {type: integer, format: int64}
        Bytes: {type: integer, format: int64}
        Seconds: {type: number}
    supervisor.Move:
      type: object
      properties:
        Topic: {type: string}
        Partition: {type: integer, format: int32}
        Shard: {type: integer, format: uint64}
        Why: {type: string}
        Seen: {type: [array, "null"], items: {type: integer, format: uint64}}
        Targets: {type: [array, "null"], items: {$ref: "#/components/schemas/metadata.Target"}}
    supervisor.MoveStatus:
      type: object
      properties:
        Topic: {type: string}
        Partition: {type: integer, format: int32}
        To: {type: [array, "null"], items: {type: integer, format: int32}}
        From: {type: [array, "null"], items: {type: integer, format: int32}}
        Done: {type: number}
        BytesLeft: {type: integer, format: int64}
        Waits: {type: string}
        Refused: {type: integer, format: int64}
        Stalled: {type: string}
    supervisor.NodeStatus:
      type: object
      properties:
        ID: {type: integer, format: int32}
        State: {type: string}
        Up: {type: boolean}
        Rack: {type: string}
        Version: {type: string}
        Replicas: {type: integer, format: int64}
        Leaders: {type: integer, format: int64}
        Bytes: {type: integer, format: int64}
        Meta: {type: string}
        Drain: {anyOf: [{$ref: "#/components/schemas/supervisor.DrainStatus"}, {type: "null"}]}
    supervisor.RejectedChange:
      type: object
      properties:
        What: {type: string}
        Why: {type: string}
        Seconds: {type: number}
