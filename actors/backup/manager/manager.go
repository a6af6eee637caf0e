package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/clustertime"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Options holds the dependencies of a Manager. All must be safe for concurrent use.
type Options struct {
	Owner        *tiering.Owner  // nil without an object store
	Source       objstore.Bucket // read-only; nil without backup.source.url
	Metadata     *metaclient.Client
	Clock        *clustertime.Clock
	RPCs         rpc.Transport // must also reach the local node
	Topics       topicadmin.Cluster
	Groups       *coordinator.Host[*group.Coordinator]
	Transactions *coordinator.Host[*txn.Coordinator]
	Markers      Markers
	Leaders      Leaders
	Replicas     Replicas
	Shares       Shares
	Space        Space
	Registry     host.Provider
}

// Markers tracks the transaction markers that the local coordinators have requested.
type Markers interface {
	// UnmarkedTopics returns the topics in which a marker may be uncommitted.
	UnmarkedTopics(*txn.PendingMarkers) []string
}

// Leaders locates partition leaders.
type Leaders interface {
	LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
}

// Replicas contains the local replicas.
type Replicas interface {
	// Get returns nil if the node has no replica of the Raft group.
	Get(storage.RaftGroupID) *replica.Ref
}

// Shares routes commands to the share coordinators.
type Shares interface {
	ExecuteStateCommand(sharestate.Command, sharestate.Callback)
}

// Space describes the local disk.
type Space interface {
	// Free returns the free bytes, including the reserve.
	Free() int64
	// CheckRestoreSpace fails if the disk cannot accept restored records.
	CheckRestoreSpace() error
}

const (
	// segmentBytes and maxTransfers bound a node's buffered records. A segment can exceed its size
	// by one read.
	segmentBytes = 4 << 20
	maxTransfers = 4
	// mergeBytes leaves space for new records in a segment that replaces small segments.
	mergeBytes = segmentBytes / 2
	// maxOperations limits the operator requests that a node runs or queues.
	maxOperations = 4

	spaceTimeout   = 2 * time.Second  // a disk space check, which precedes each restored segment
	controlTimeout = 10 * time.Second // requests that transfer no records
	createTimeout  = 24 * time.Hour
)

// Manager implements backup.Service. It is safe for concurrent use.
type Manager struct {
	options    Options
	node       *nodectx.Node
	transfers  *transferTable
	operations atomic.Int32
	uploadRate ratelimit.Limiter
	marks      markTable
	scheduler  scheduler

	uploadedBytes, restoredBytes atomic.Int64
}

// New returns the Manager of a node.
func New(node *nodectx.Node, o Options) *Manager {
	m := &Manager{options: o, node: node, transfers: newTransferTable()}
	m.scheduler.running = actors.NewSemaphore()
	return m
}

var (
	statusRPC   = rpc.Method[rpc.Empty, backup.Status]{Name: "backup-status"}
	createRPC   = rpc.Method[backup.CreateRequest, backup.Created]{Name: "backup-create"}
	deleteRPC   = rpc.Method[backup.DeleteRequest, backup.Deletion]{Name: "backup-delete"}
	stepRPC     = rpc.Method[backup.StepRequest, backup.StepResult]{Name: "backup-step"}
	describeRPC = rpc.Method[backup.DescribeRequest, backup.Position]{Name: "backup-describe"}
	uploadRPC   = rpc.Method[transferRequest[backup.UploadRequest], backup.UploadResult]{Name: "backup-upload"}
	importRPC   = rpc.Method[transferRequest[backup.ImportRequest], restoreResult]{Name: "backup-import"}
	spaceRPC    = rpc.Method[rpc.Empty, spaceResult]{Name: "backup-space"}
	groupRPC    = rpc.Method[backup.GroupRequest, restoreResult]{Name: "backup-group"}
)

// RegisterRPCs registers the backup RPC handlers.
func (m *Manager) RegisterRPCs(t *rpc.Registry) {
	statusRPC.Handle(t, func(metadata.NodeID, rpc.Empty) (backup.Status, error) { return m.Stats().Status, nil })
	serve(m, t, createRPC, createTimeout, m.handleCreate)
	serve(m, t, deleteRPC, createTimeout, m.handleDelete)
	serve(m, t, stepRPC, txn.MaxPauseMS*time.Millisecond, m.handleStep)
	serve(m, t, remoteLogRPC, controlTimeout, m.handleRemoteLog)
	serve(m, t, describeRPC, controlTimeout, m.handleDescribe)
	serveTransfer(m, t, uploadRPC, m.handleUpload)
	serveTransfer(m, t, importRPC, m.handleImport)
	progressRPC.Handle(t, m.transfers.handleProgress)
	serveRestore(m, t, spaceRPC, spaceTimeout, m.handleSpace)
	serveRestore(m, t, groupRPC, controlTimeout, m.handleGroup)
}

// serve is like serveRestore for a handler that requires the cluster's own object store.
func serve[Req, Resp any](
	m *Manager, t *rpc.Registry, method rpc.Method[Req, Resp], timeout time.Duration,
	handle func(context.Context, Req) (Resp, error),
) {
	serveRestore(m, t, method, timeout, func(ctx context.Context, r Req) (none Resp, err error) {
		if err := m.checkSupported(); err != nil {
			return none, err
		}
		return handle(ctx, r)
	})
}

// serveRestore registers a blocking handler with a deadline.
func serveRestore[Req, Resp any](
	m *Manager, t *rpc.Registry, method rpc.Method[Req, Resp], timeout time.Duration,
	handle func(context.Context, Req) (Resp, error),
) {
	method.HandleInGoroutine(t, func(_ metadata.NodeID, r Req) (Resp, error) {
		ctx, cancel := m.node.Timeout(m.node.Context, timeout)
		defer cancel()
		return handle(ctx, r)
	})
}

// call sends an RPC to a peer or to this node.
func call[Req, Resp any](
	ctx context.Context, m *Manager, method rpc.Method[Req, Resp], timeout time.Duration, to metadata.NodeID, r Req,
) (none Resp, err error) {
	if m.node.Stopped() {
		return none, nodectx.ErrStopping
	}

	ctx, cancel := m.node.Timeout(ctx, timeout)
	defer cancel()
	return method.Call(ctx, m.options.RPCs, to, r)
}

// await starts an asynchronous operation and waits until it calls done, which it must do exactly
// once. A nil *E means success.
func await[E any, P interface {
	*E
	error
}](ctx context.Context, m *Manager, start func(done func(P))) error {
	var result P
	finished := make(chan struct{})
	start(func(err P) {
		result = err
		close(finished)
	})

	switch {
	case m.node.Wait(actors.Forever, finished, ctx.Done()) != 0:
		return ctx.Err()
	case result != nil:
		return result
	}
	return nil
}

func (m *Manager) checkSupported() error {
	if m.options.Owner == nil {
		return backup.ErrNoBucket
	}
	return nil
}

func (m *Manager) repository() backup.Repository {
	return backup.NewRepository(m.options.Owner, m.node)
}

// readRepository returns the cluster's own repository or the source repository.
func (m *Manager) readRepository(fromSource bool) (backup.Repository, error) {
	switch {
	case !fromSource:
		return m.repository(), m.checkSupported()
	case m.options.Source == nil:
		return backup.Repository{}, backup.ErrNoSource
	}
	return backup.NewRepository(m.options.Source, m.node), nil
}

// openRepository is like readRepository, but also checks the format of the bucket.
func (m *Manager) openRepository(ctx context.Context, fromSource bool) (backup.Repository, error) {
	r, err := m.readRepository(fromSource)
	switch {
	case err != nil:
		return r, err
	case fromSource:
		if dirs, err := r.Bucket.ListDirs(ctx, ""); err != nil || len(dirs) == 0 {
			return r, cmp.Or(err, backup.ErrEmptySource)
		}
		return r, tiering.CheckFormat(ctx, r.Bucket)
	}
	return r, m.options.Owner.CheckFormat(ctx)
}

func (m *Manager) currentImage() (*metadata.Image, error) {
	if err := m.options.Metadata.Sync(); err != nil {
		return nil, err
	}
	return m.node.Image(), nil
}

func (m *Manager) admitOperation(ctx context.Context) (release func(), err error) {
	if err := m.checkSupported(); err != nil {
		return nil, err
	}
	if err := m.options.Owner.CheckFormat(ctx); err != nil {
		return nil, err
	}
	return m.countOperation()
}

// admitRead admits an operation that reads the selected bucket.
func (m *Manager) admitRead(ctx context.Context, s backup.Selector) (r backup.Repository, release func(), err error) {
	r, err = m.openRepository(ctx, s.FromSource)
	if err == nil {
		release, err = m.countOperation()
	}
	return r, release, err
}

func (m *Manager) countOperation() (release func(), err error) {
	if m.operations.Add(1) > maxOperations {
		m.operations.Add(-1)
		return nil, fmt.Errorf("node %d is already running %d backup operations: retry later", m.node.ID, maxOperations)
	}
	return func() { m.operations.Add(-1) }, nil
}

var errNoMetaLeader = errors.New("the cluster has no metadata leader: run `troupe cluster status`")

// Status implements backup.Service.
func (m *Manager) Status(ctx context.Context) (backup.Status, error) {
	leader := m.node.MetaLeader()
	if leader < 0 {
		return backup.Status{}, errNoMetaLeader
	}
	return call(ctx, m, statusRPC, controlTimeout, leader, rpc.Empty{})
}

// List implements backup.Service.
func (m *Manager) List(ctx context.Context) ([]backup.PointInfo, error) { return m.list(ctx, false) }

// ListSource implements backup.Service.
func (m *Manager) ListSource(ctx context.Context) ([]backup.PointInfo, error) {
	return m.list(ctx, true)
}

func (m *Manager) list(ctx context.Context, fromSource bool) ([]backup.PointInfo, error) {
	r, err := m.openRepository(ctx, fromSource)
	if err != nil {
		return nil, err
	}
	return r.ListAll(ctx)
}

// Create implements backup.Service.
func (m *Manager) Create(ctx context.Context, req backup.CreateRequest, t *backup.Tracker) (backup.Report, error) {
	if err := m.checkSupported(); err != nil {
		return backup.Report{}, err
	}

	image, err := m.currentImage() // also waits for an election
	if err != nil {
		return backup.Report{}, err
	}

	plan := backup.PlanCreate(image, m.topicFilter())
	if req.DryRun {
		return plan, nil
	}

	created, err := callMetaLeader(ctx, m, createRPC, req, t)
	report := backup.Report{
		Point: created.Point, Omitted: created.Omitted, Warnings: append(plan.Warnings, created.Warnings...),
	}
	if err != nil {
		return report, err
	}

	if !m.enabled() {
		report.Warnings = append(report.Warnings, "continuous backup is off, so the point retains its records, "+
			"including tiered segments, until a later backup expires it or you run `troupe backup delete`")
	}
	if req.RequireComplete && created.Point.Partial {
		err = fmt.Errorf("restore point %s was created, but is partial: resolve the cause and repeat the backup, "+
			"or accept partial points with --require-complete=false", created.Point.ID)
	}
	return report, err
}

// Delete implements backup.Service.
func (m *Manager) Delete(ctx context.Context, req backup.DeleteRequest, t *backup.Tracker) (backup.Report, error) {
	if err := m.checkSupported(); err != nil {
		return backup.Report{}, err
	}
	image, err := m.currentImage() // also waits for an election
	if err != nil {
		return backup.Report{}, err
	}

	d, err := callMetaLeader(ctx, m, deleteRPC, req, t)
	report := backup.Report{Deleted: d.Points, LastCopies: d.LastCopies}
	if err != nil {
		return report, err
	}

	report.Warnings = m.repository().FormerOwnerWarnings(ctx, image)
	if !req.DryRun {
		report.Warnings = append(report.Warnings, m.versioningWarnings(ctx)...)
	}
	return report, nil
}

// versioningWarnings returns a warning unless a deletion is known to leave no old versions.
func (m *Manager) versioningWarnings(ctx context.Context) []string {
	v, err := objstore.DetectVersioning(ctx, m.options.Owner.Bucket)
	switch {
	case err != nil:
		return []string{fmt.Sprintf("the deleted data may remain in old versions: detect versioning: %v", err)}
	case v.Enabled:
		return []string{v.Warning()}
	}
	return nil
}

// callMetaLeader runs a long operation on the metadata leader, and copies its progress to t.
func callMetaLeader[Req, Resp any](
	ctx context.Context, m *Manager, method rpc.Method[Req, Resp], req Req, t *backup.Tracker,
) (none Resp, err error) {
	leader := m.node.MetaLeader()
	if leader < 0 {
		return none, errNoMetaLeader
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.node.StartTask(func() {
		for m.node.Wait(time.Second, ctx.Done(), m.node.Stopping) < 0 {
			if s, err := m.Status(ctx); err == nil {
				t.Set(s.Progress)
			}
		}
	})

	resp, err := call(ctx, m, method, createTimeout, leader, req)
	if err != nil && leader != m.node.ID && !errors.As(err, new(*transport.RemoteError)) {
		err = fmt.Errorf("no response from the metadata leader, node %d: %w; repeat the command", leader, err)
	}
	return resp, err
}

// Verify implements backup.Service.
func (m *Manager) Verify(ctx context.Context, req backup.VerifyRequest, t *backup.Tracker) (backup.Report, error) {
	r, release, err := m.admitRead(ctx, req.Selector)
	if err != nil {
		return backup.Report{}, err
	}
	defer release()

	req.Lineage = backup.Lineage(m.node.Image())
	if !req.FromSource { // Any cluster may request a repair, so the requests bypass the ownership check.
		r = backup.NewRepository(m.options.Owner.Bucket, m.node)
	}
	return r.Verify(ctx, req, t)
}

// Restore implements backup.Service.
func (m *Manager) Restore(ctx context.Context, req backup.RestoreRequest, t *backup.Tracker) (backup.Report, error) {
	repository, release, err := m.admitRead(ctx, req.Selector)
	if err != nil {
		return backup.Report{}, err
	}
	defer release()

	to := target{
		m: m, budget: new(topicadmin.Budget),
		allowLagging: req.AllowLaggingReplicas, nodesUpDeadline: m.node.Now().Add(nodesUpTimeout),
	}
	r := backup.Restorer{Repository: repository, Runtime: m.node, Target: to, Local: m.node.Config}
	if m.options.Owner != nil {
		r.OwnBucket = m.repository().Bucket
	}

	report, err := r.Restore(ctx, req, t)
	switch {
	case req.DryRun: // A dry run changes nothing, so it is not logged.
	case err != nil:
		m.node.Log.Warn("restore failed", "event", "backup.restore_failed", "point", report.Point.ID, "error", err)
	default:
		m.node.Log.Info("restore finished", "event", "backup.restored", "point", report.Point.ID,
			"source_cluster_id", report.Point.ClusterID, "topics", len(report.Topics))
	}
	return report, err
}
