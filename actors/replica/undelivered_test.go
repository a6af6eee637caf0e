package replica

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// requestBuilders maps each request type name to a constructor that takes a completion callback.
var requestBuilders = map[string]func(onDone func()) any{
	"AppendRequest": func(onDone func()) any {
		return &AppendRequest{
			Batches: batch.Build([]batch.Record{{Value: []byte("x")}}),
			Epoch:   -1,
			Done:    func(AppendResult) { onDone() },
		}
	},
	"transactional AppendRequest": func(onDone func()) any {
		b := batch.Build([]batch.Record{{Value: []byte("x")}})
		b.SetProducer(7, 0, 0)
		b.SetTransaction(true, false)
		return &AppendRequest{
			Batches:     b,
			Epoch:       -1,
			Transaction: &txn.JoinRequest{},
			Done:        func(AppendResult) { onDone() },
		}
	},
	"EndTransaction": func(onDone func()) any {
		return &EndTransaction{Marker: batch.Marker{ProducerID: 8}, Done: func(*protocol.Error) { onDone() }}
	},
	"Trim": func(onDone func()) any {
		return &Trim{Offset: -1, Done: func(int64, *protocol.Error) { onDone() }}
	},
	"Maintain": func(onDone func()) any { return &Maintain{Done: func(MaintenanceResult) { onDone() }} },
	"PreviewRetention": func(onDone func()) any {
		return &PreviewRetention{Done: func(partition.RetentionPreview, *protocol.Error) { onDone() }}
	},
	"AppendCompacted": func(onDone func()) any {
		return &AppendCompacted{Epoch: -2, Done: func(*protocol.Error) { onDone() }}
	},
	"ConfirmLeadership": func(onDone func()) any {
		return &ConfirmLeadership{Epoch: 1, Done: func(*protocol.Error) { onDone() }}
	},
	"Barrier": func(onDone func()) any { return &Barrier{Epoch: 1, Done: func(*protocol.Error) { onDone() }} },
	"DescribeProducers": func(onDone func()) any {
		return &DescribeProducers{Done: func([]partition.ProducerState, *protocol.Error) { onDone() }}
	},
	"Import": func(onDone func()) any { return &Import{Epoch: -2, Done: func(*protocol.Error) { onDone() }} },
	"PlanTiering": func(onDone func()) any {
		return &PlanTiering{Done: func(partition.TierPlan, *protocol.Error) { onDone() }}
	},
	"UpdateRemote": func(onDone func()) any {
		return &UpdateRemote{Epoch: 1000, Done: func(*protocol.Error) { onDone() }}
	},
	"Checkpoint": func(onDone func()) any { return &Checkpoint{Done: onDone} },
	"GetStatus":  func(onDone func()) any { return &GetStatus{Done: func(Status) { onDone() }, OnStopped: onDone} },
	"ReadIndex":  nil, // may be dropped: see TestReadIndexResponse
	"Command":    nil, // see TestCommandFailsOnStoppedReplica
}

// Every struct in the package with a Done callback is a request and must appear in requestBuilders.
func TestRequestBuildersCoverAllTypes(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}

		ast.Inspect(f, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok {
				return true
			}
			s, ok := spec.Type.(*ast.StructType)
			if !ok {
				return true
			}

			_, isKnown := requestBuilders[spec.Name.Name]
			for _, field := range s.Fields.List {
				_, isFunction := field.Type.(*ast.FuncType)
				isCallback := isFunction && len(field.Names) > 0 && field.Names[0].Name == "Done"
				if isCallback && !isKnown {
					t.Errorf("request type %s is untested: add it to requestBuilders", spec.Name.Name)
				}
			}
			return true
		})
	}
}

// Every request type is sent before, during and after shutdown.
func TestRequestsCompleteOnceDuringStop(t *testing.T) {
	system := actors.NewSystem(actors.Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	defer system.Shutdown()

	var mu sync.Mutex // guards names and counts
	var names []string
	var counts []*atomic.Int64

	for round := range 30 {
		n := newSingleNode(t)
		address, err := system.Spawn("replica", n.actor)
		if err != nil {
			t.Fatal(err)
		}

		sendAll := func() {
			mu.Lock()
			defer mu.Unlock()
			for name, build := range requestBuilders {
				if build != nil {
					count := new(atomic.Int64)
					names = append(names, name)
					counts = append(counts, count)
					address.Send(build(func() { count.Add(1) }))
				}
			}
		}

		n.ref.send = address.Send
		sendAll()
		done := make(chan struct{})
		var wg sync.WaitGroup
		if round%2 == 0 {
			wg.Go(sendAll)
		}
		address.Stop(func() { close(done) })
		sendAll()
		<-done
		wg.Wait()
		sendAll()
	}

	firstIncomplete := func() string {
		for i, c := range counts {
			if n := c.Load(); n != 1 {
				return fmt.Sprintf("%s completed %d times", names[i], n)
			}
		}
		return ""
	}

	for deadline := polltest.Deadline(); firstIncomplete() != ""; <-time.After(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s, want once", firstIncomplete())
		}
	}
}

// An undelivered metadata command fails without being proposed.
func TestCommandFailsOnStoppedReplica(t *testing.T) {
	var got []CommandResult
	actors.NotifyUndelivered(&Command{Done: func(r CommandResult) { got = append(got, r) }})

	requireEqual(t, "responses", len(got), 1)
	if got[0].Failed == nil {
		t.Errorf("got result %+v, want a failure", got[0])
	}
	checkEqual(t, "Proposed", got[0].Proposed, false)
}
