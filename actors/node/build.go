package node

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/node/internal/controller"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/metasync"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage"
)

// build makes a node that does not talk to anyone yet.
func build(w World, c Config) (*Node, error) {
	if c.Logger == nil || c.Fatal == nil || len(c.Listeners) == 0 {
		return nil, errors.New("node: a logger, somebody to tell that it is broken, and a listener are needed")
	}
	static, err := configdef.ParseBroker(kafkaSettings(c))
	if err != nil {
		return nil, fmt.Errorf("node: invalid configuration: %w", err)
	}
	c.Settings = make(map[string]string, len(static))
	for name, v := range static {
		c.Settings[name] = v.Text()
	}
	n := &Node{
		here:      nodectx.New(nodectx.Options{ID: c.ID, Runtime: w.Runtime, Log: c.Logger, Peers: c.Peers, Fatal: c.Fatal}),
		config:    c,
		static:    static,
		world:     w,
		replicas:  &replicamgr.Replicas{},
		producers: replica.NewProducers(mostProducers(c.Memory)),
		quotas:    quota.NewKeeper(),
		ready:     make(chan struct{}),
	}
	n.config.Fatal = n.here.Break
	n.metaSync = metasync.New(n.here)
	n.told = clientmetrics.NewKeeper(c.ClientMetrics, &n.ledger)
	for _, step := range []func() error{n.openStore, n.identify, n.openLinks, n.openCoordinators, n.openHosting, n.openGuard, n.openServer} {
		if err := step(); err != nil {
			return nil, errors.Join(err, n.close())
		}
	}
	n.answerQuestions()
	return n, nil
}

func (n *Node) openStore() error {
	store, err := n.world.Store(n.config)
	// What a store says that could not be written meanwhile, which broke the node, tells nothing of
	// what it holds.
	if u := (*storage.Unreadable)(nil); errors.As(err, &u) && !n.here.Stopped() {
		replace := func(begin storage.Node) (string, error) { return n.world.SetAside(n.config, u.Cause, begin) }
		if err = membership.SetAside(n.here, n.config.Dir, n.config.Join, u, replace); err == nil {
			store, err = n.world.Store(n.config)
		}
	}
	if err != nil {
		return err
	}
	n.store = store
	for r, cause := range store.Suspect() {
		n.here.Log.Error("a replica on this disk cannot be proved whole and stays out of service", "replica", r, "error", cause)
	}
	n.journal = n.world.Journal(store, groupcommit.Options{Fatal: n.config.Fatal, Stages: &n.stages, Slow: n.config.Disk.SlowSync, Stalled: func(s groupcommit.Stall) { logmgr.LogStall(n.here.Log, s) }})
	n.space = logmgr.NewSpace(n.here, logmgr.SpaceOptions{Disk: n.config.Disk, Dir: n.config.Dir, Store: store, Unwritten: n.journal.Unwritten})
	n.leaders = leadership.New(n.here, n.replicas, n.space)
	n.host = n.world.Host(actors.Options{Logger: n.here.Log, Fatal: n.panicked})
	return nil
}

// panicked breaks the node: an actor's state is gone with its panic, and nothing it promised could
// be kept.
func (n *Node) panicked(actor string, cause any, stack []byte) {
	n.here.Log.Error("an actor panicked", "actor", actor, "panic", cause, "stack", string(stack))
	n.config.Fatal(fmt.Errorf("actor %s panicked: %v", actor, cause))
}

// identify makes the room for the node's place in the cluster, which finds out whose disk this is.
func (n *Node) identify() error {
	n.members = membership.New(n.here, membership.Options{
		Join: n.config.Join, Dir: n.config.Dir, Disk: n.store, Space: n.space, Leaders: n.leaders, Replicas: n.replicas, Submit: n.Submit, Describe: n.describe,
		Serve: func() {
			n.warnMalformedSettings()
			n.server.Start()
			close(n.ready)
		},
	})
	return n.members.Identify()
}

func (n *Node) openLinks() error {
	links, err := n.world.Links(transport.Options{
		Self:        n.here.ID,
		Incarnation: n.here.Identity().Incarnation,
		Listen:      transport.Address{Control: n.config.Control.Listen, Bulk: n.config.Bulk.Listen},
		Advertised:  transport.Address{Control: n.config.Control.Advertised, Bulk: n.config.Bulk.Advertised},
		Window:      n.windowBytes(),
		Logger:      n.here.Log,
		Fatal:       n.config.Fatal,
		Origin:      n.here.Began,
		Security:    n.config.Security,
	})
	if err != nil {
		return fmt.Errorf("prepare the links to other nodes: %w", err)
	}
	n.here.Links = links
	return nil
}

// openHosting makes the rooms for operators and for replicas.
func (n *Node) openHosting() (err error) {
	n.operator = controller.New(n.here, controller.Options{
		Host: n.host, Leaders: n.leaders, Replicas: n.replicas, Space: n.space, QuorumStatus: n.QuorumStatus, Setting: n.Setting, ProposalBytes: n.config.changeBytes(),
		Skipped: n.members.Skipped,
	})
	n.hosting, err = replicamgr.New(n.here, n.replicas, replicamgr.Options{
		Disk: n.store, Journal: n.journal, Host: n.host, Leaders: n.leaders, Groups: coordinators{n}, Space: n.space, Membership: n.members, Describe: n.describe, Submit: n.operator,
		Replica: replica.Options{Limits: n.limits(), Stages: &n.stages, Producers: n.producers, Meters: &n.meters, Tracer: n.config.Tracer, Join: n.transactions.Join},
		Local:   n.local(), CacheBytes: n.cacheBytes, Crowded: n.crowded, LogBytes: n.config.LendBytes,
	})
	if err != nil {
		return err
	}
	n.operator.Hosting, n.members.Hosting = n.hosting, n.hosting
	n.upkeep = logmgr.New(n.here, logmgr.Options{
		Replicas: n.replicas, Space: n.space, Disk: n.store, Store: n.hosting.UnhurriedStore(), Dir: n.config.Dir, Settings: n.Setting,
		ScrubBy: n.config.Scrub, Keys: n.config.cleanerKeys(), Clocks: n.members.Clocks, Needs: n.members.Needs,
		SyncMetadata: n.metaSync.Sync,
	})
	n.observer = status.New(n.here, status.Options{
		Version: n.config.Version, Leaders: n.leaders, Hosting: n.hosting, Replicas: n.replicas, Space: n.space, Upkeep: n.upkeep,
		Journal: n.journal, Groups: n.groups, Transactions: n.transactions, Letters: n.shares.Letters, Shares: n.shares.Read, Quotas: n.quotas, ClientMetrics: n.told, Disk: n.store, Ledger: &n.ledger, Meters: &n.meters, Stages: &n.stages,
		Ready: n.ready, Outside: n.members.Refusal,
	})
	return nil
}

// openGuard has clients held to ACLs if the settings say so.
func (n *Node) openGuard() error {
	s, on, err := authz.ReadSettings(n.Setting)
	if err != nil {
		return err
	}
	if on {
		n.guard = authz.NewGuard(s)
	}
	return nil
}
