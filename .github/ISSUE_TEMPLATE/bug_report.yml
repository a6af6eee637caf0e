name: Bug report
description: Report behavior that differs from the documentation or from Apache Kafka
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        Please check the [known problems](https://github.com/troupe-mq/troupe/blob/main/docs/reference/known-problems.md)
        and the [differences from Kafka](https://github.com/troupe-mq/troupe/blob/main/docs/reference/compatibility.md)
        first. If you suspect data loss, copy the data directories before you restart or replace a node.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can we reproduce it?
      description: Steps that start from `troupe dev` are ideal. For a simulator failure, give the commit and the seed.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Troupe version
      description: The output of `troupe --version`
    validations:
      required: true
  - type: input
    id: client
    attributes:
      label: Client and version
      placeholder: librdkafka 2.12, with enable.idempotence=true
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: The number of nodes, the operating system, the file system and the settings that you changed
  - type: textarea
    id: logs
    attributes:
      label: Status and logs
      description: The output of `troupe cluster status` and the relevant log lines. Remove secrets and private names.
      render: text
