package membership

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// doorsTo are links to nodes that answer who asks to be let in.
type doorsTo struct {
	transport.Links
	answers map[string]any // by address: a joinResponse or an error
	asked   []string
	lost    []storage.ReplicaID // by the questions
	met     []metadata.NodeID
}

func (d *doorsTo) SetPeer(id metadata.NodeID, _ transport.Address) { d.met = append(d.met, id) }

func (d *doorsTo) AskAt(_ context.Context, address, _ string, body []byte) ([]byte, error) {
	var e joinRequest
	if err := json.Unmarshal(body, &e); err != nil {
		return nil, err
	}
	d.asked, d.lost = append(d.asked, address), append(d.lost, e.Lost)
	switch answer := d.answers[address].(type) {
	case error:
		return nil, answer
	default:
		return json.Marshal(answer)
	}
}

// Of the nodes that one was told of, some may be down, or not be members themselves: one that is
// lets it in. What a member refuses is refused.
func TestWhoIsAskedToBeLetIn(t *testing.T) {
	down, again, in, rejected := errors.New("nobody listens"), joinResponse{RetryReason: "not formed"}, joinResponse{BootstrapMembers: map[metadata.NodeID]uint64{1: 1}}, &transport.RemoteError{Text: "no"}
	for name, c := range map[string]struct {
		answers []any
		asked   int
		want    string // in, why it is to ask again, or the error
	}{
		"the first lets it in":           {[]any{in, down}, 1, "in"},
		"the first is down":              {[]any{down, in}, 2, "in"},
		"the first is no member itself":  {[]any{again, in}, 2, "in"},
		"nobody is a member":             {[]any{again, again}, 2, "not formed"},
		"all are down":                   {[]any{down, down}, 2, "nobody listens"},
		"the first refuses it":           {[]any{rejected, in}, 1, "no"},
		"the second refuses it":          {[]any{down, rejected, in}, 2, "no"},
		"one is no member, the next off": {[]any{again, down}, 2, "nobody listens"},
	} {
		t.Run(name, func(t *testing.T) {
			links := &doorsTo{answers: make(map[string]any)}
			m := New(nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Transport: links}), Options{})
			for i, resp := range c.answers {
				address := string(rune('a' + i))
				links.answers[address] = resp
				m.Join = append(m.Join, address)
			}
			a, err := m.requestJoin(joinRequest{})
			got := a.RetryReason
			switch {
			case err != nil:
				got = err.Error()
			case a.BootstrapMembers != nil:
				got = "in"
			}
			if got != c.want || !slices.Equal(links.asked, m.Join[:c.asked]) {
				t.Errorf("%q after asking %v, want %q after %d", got, links.asked, c.want, c.asked)
			}
		})
	}
}

// nobody is what a node says of itself that is not asked.
func nobody() metadata.Node { return metadata.Node{} }

// hurried does not wait.
type hurried struct{ actors.Goroutines }

func (hurried) Wait(_ time.Duration, news ...<-chan struct{}) int {
	return actors.Goroutines{}.Wait(0, news...)
}

// A node that was told to join, and removed before it ever had the metadata, knows nobody but those
// it was told of: it asks them, and hears it.
func TestWhoNeverHadTheMetadataHearsOfItsRemoval(t *testing.T) {
	links := &doorsTo{answers: map[string]any{"a": &transport.RemoteError{Text: "removed"}}}
	var failed error
	var nodeCtx *nodectx.Node
	nodeCtx = nodectx.New(nodectx.Options{ID: 4, Runtime: hurried{}, Transport: links, Fatal: func(err error) {
		nodeCtx.Stop()
		failed = err
	}})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 4, Incarnation: 7})
	New(nodeCtx, Options{Join: []string{"a"}, Describe: nobody}).NoticeRemoval()
	if failed == nil || !strings.Contains(failed.Error(), "removed") {
		t.Errorf("it ends over %v", failed)
	}
}

// A node that was away while others joined is told where those are, one of which may lead by now;
// the others it knows.
func TestWhoWasAwayLearnsWhereTheNewNodesAre(t *testing.T) {
	known := func(id metadata.NodeID) *metadata.Node { return &metadata.Node{ID: id, Control: "c"} }
	links := &doorsTo{answers: map[string]any{"a": joinResponse{Nodes: []*metadata.Node{known(1), known(2), known(4), known(5)}}}}
	nodeCtx := nodectx.New(nodectx.Options{ID: 4, Runtime: actors.Goroutines{}, Transport: links})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 4, Incarnation: 7})
	image := metadata.NewMachine().Image()
	image.Nodes[1], image.Nodes[4] = known(1), known(4)
	nodeCtx.SetImage(image)
	New(nodeCtx, Options{Join: []string{"a"}, Describe: nobody}).discoverPeers()
	if want := []metadata.NodeID{2, 5}; !slices.Equal(links.met, want) {
		t.Errorf("it links nodes %v, want %v", links.met, want)
	}
}

// A node that asks one that stops asks again, or it would end as one that the cluster has refused:
// nodes that are restarted one after the other ask each other.
func TestWhoStopsRefusesNobody(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}})
	nodeCtx.Stop()
	nodeCtx.WaitForTasks()
	New(nodeCtx, Options{}).handleJoin(2, joinRequest{}, func(r joinResponse, err error) {
		if r.RetryReason == "" || err != nil {
			t.Errorf("it is answered %+v, %v", r, err)
		}
	})
}

// metaOn4 is a metadata partition with a replica on node 4.
func metaOn4(id storage.ReplicaID) *metadata.Partition {
	return &metadata.Partition{
		RaftGroup: metadata.MetaRaftGroup,
		Replicas:  []metadata.Replica{{ID: id, Node: 4, Incarnation: 7}},
	}
}

// A question can come late: after its asker was let in by another node and runs another replica.
func TestOnlyTheLostReplicaOfTheMetadataIsReplaced(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	image := metadata.NewMachine().Image()
	image.Meta = metaOn4(12)
	nodeCtx.SetImage(image)
	for name, c := range map[string]struct {
		e        joinRequest
		replaced bool
	}{
		"lost":                     {joinRequest{LostMeta: true, Lost: 12}, true},
		"lost and replaced since":  {joinRequest{LostMeta: true, Lost: 11}, false},
		"lost by a node of before": {joinRequest{LostMeta: true}, true},
		"nothing is lost":          {joinRequest{}, false},
	} {
		c.e.Node = metadata.Node{ID: 4, Incarnation: 7}
		commands, again := New(nodeCtx, Options{}).admissionCommands(c.e)
		replaced := slices.ContainsFunc(commands, func(c metadata.Command) bool {
			return c.ReplaceReplica != nil && c.ReplaceReplica.Replica == 12
		})
		if replaced != c.replaced || again != "" {
			t.Errorf("%s: %+v, %q", name, commands, again)
		}
	}
}

func TestWhoLostItsMetadataTellsWhichReplicaThatWas(t *testing.T) {
	in := joinResponse{BootstrapMembers: map[metadata.NodeID]uint64{1: 1}, Meta: metaOn4(12)}
	links := &doorsTo{answers: map[string]any{"a": in}}
	nodeCtx := nodectx.New(nodectx.Options{ID: 4, Runtime: actors.Goroutines{}, Transport: links})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 4, Incarnation: 7})
	_, err := New(nodeCtx, Options{Join: []string{"a"}, Describe: nobody}).replaceMeta(in)
	if want := []storage.ReplicaID{12}; err != nil || !slices.Equal(links.lost, want) {
		t.Errorf("it tells that it lost %v, want %v (%v)", links.lost, want, err)
	}
}

// directly is a journal that has all written when it is told, and a host that runs nothing.
type directly struct {
	t     *testing.T
	store storage.Store
}

func (d directly) Write(w groupcommit.Write) { d.Writes([]groupcommit.Write{w}) }

func (d directly) Writes(all []groupcommit.Write) {
	for _, w := range all {
		if err := d.store.Write([]storage.Append{w.Append}); err != nil {
			d.t.Fatal(err)
		}
		if w.Done != nil {
			w.Done()
		}
	}
}

func (directly) Spawn(string, actors.Actor) (actors.Address, error) { return nil, nil }

// A node that gave its disk up may end between the beginning of the replica that it was let in with
// and the note that it was. It is told of the same replica then, which is not of what it gave up.
func TestACrashWhileANodeIsLetIn(t *testing.T) {
	old, in := storage.Append{State: storage.State{RaftGroup: 300, Replica: 5}}, metaOn4(12)
	store := memory.New()
	d := directly{t, store}
	d.Writes([]groupcommit.Write{{Append: old}, {Append: replicamgr.Begin(metadata.PlacedReplica{Partition: in, Replica: in.Replicas[0]})}})
	nodeCtx := nodectx.New(nodectx.Options{ID: 4, Runtime: actors.Goroutines{}, Transport: &doorsTo{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 4, Incarnation: 7, RetiredIncarnation: 6})
	hosted, err := replicamgr.New(nodeCtx, nil, replicamgr.Options{Disk: store, Journal: d, Host: d})
	if err != nil {
		t.Fatal(err)
	}
	placed, err := New(nodeCtx, Options{Disk: store, Hosting: hosted}).applyJoinResponse(joinResponse{BootstrapMembers: map[metadata.NodeID]uint64{1: 1}, Meta: in})
	if bad := store.SuspectReplicas(); err != nil || placed.Replica.ID != 12 || len(bad) != 1 || bad[5] == nil {
		t.Errorf("it is let in with %+v, %v; suspect are %v, want the replica of before", placed.Replica, err, bad)
	}
}
