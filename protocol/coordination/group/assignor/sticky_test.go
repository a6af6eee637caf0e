package assignor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestStickyInvariants checks the documented guarantees of Sticky as workers and processes change.
func TestStickyInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		a := Application{Standbys: rapid.IntRange(0, 2).Draw(t, "standbys")}
		for range rapid.IntRange(1, 3).Draw(t, "subtopologies") {
			a.Subtopologies = append(a.Subtopologies, Subtopology{
				rapid.Int32Range(1, 7).Draw(t, "tasks"), rapid.Bool().Draw(t, "stateful"),
			})
		}
		zones := rapid.IntRange(0, 3).Draw(t, "zones")
		for range 4 {
			n := rapid.IntRange(1, 6).Draw(t, "workers")
			a.Workers = a.Workers[:min(n, len(a.Workers))]
			for len(a.Workers) < n {
				p := rapid.IntRange(0, 3).Draw(t, "process")
				w := Worker{Process: fmt.Sprint(p)}
				if zones > 0 {
					w.Tags = []string{fmt.Sprint(p % zones)}
				}
				a.Workers = append(a.Workers, w)
			}
			got := Sticky(a)
			checkTaskAssignment(t, a, got)
			for round := 0; ; round++ {
				for i := range a.Workers {
					a.Workers[i].Active, a.Workers[i].Standby = got[i].Active, got[i].Standby
				}
				again := Sticky(a)
				if fmt.Sprint(again) == fmt.Sprint(got) {
					break
				}
				for i := range got {
					// standbys may take several runs to balance
					if round == 3 || !slices.Equal(again[i].Active, got[i].Active) {
						t.Fatalf("assignment changed from %v to %v with the same input", got, again)
					}
				}
				got = again
			}
		}
	})
}

func checkTaskAssignment(t *rapid.T, a Application, got []Tasks) {
	active, standby := make(map[Partition]int), make(map[Partition]int)
	processes := make(map[string]map[Partition]bool)
	minLoad, maxLoad := 1<<30, 0
	stateful := make([]int, len(got))
	for i, assigned := range got {
		p := a.Workers[i].Process
		if processes[p] == nil {
			processes[p] = make(map[Partition]bool)
		}
		for _, task := range slices.Concat(assigned.Active, assigned.Standby) {
			if processes[p][task] {
				t.Fatalf("process %s has task %v twice", p, task)
			}
			processes[p][task] = true
		}
		for _, task := range assigned.Active {
			active[task]++
			if a.Subtopologies[task.Topic].Stateful {
				stateful[i]++
			}
		}
		for _, task := range assigned.Standby {
			standby[task]++
		}
		minLoad, maxLoad = min(minLoad, len(assigned.Active)), max(maxLoad, len(assigned.Active))
	}
	if slices.Max(stateful)-slices.Min(stateful) > 1 {
		t.Fatalf("unbalanced stateful task counts %v: %v", stateful, got)
	}
	if maxLoad-minLoad > 1 {
		t.Fatalf("unbalanced active tasks: maximum %d, minimum %d: %v", maxLoad, minLoad, got)
	}
	for i, s := range a.Subtopologies {
		for n := range s.Tasks {
			task, copies := Partition{i, n}, 0
			if s.Stateful {
				copies = min(a.Standbys, len(processes)-1)
			}
			if active[task] != 1 || standby[task] != copies {
				t.Fatalf("task %v: got %d active and %d standby replicas, want 1 and %d: %v",
					task, active[task], standby[task], copies, got)
			}
		}
	}
}

// A returning worker receives the tasks for which it has local state, up to its quota.
func TestStickyPrefersLocalState(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{4, true}}, Workers: []Worker{
		{Process: "a", Active: partitions(0, 0, 1, 2, 3)}, {Process: "b", Standby: partitions(0, 3, 2)},
	}}
	if got := fmt.Sprint(Sticky(a)); got != "[{[{0 0} {0 1}] []} {[{0 2} {0 3}] []}]" {
		t.Errorf("%s", got)
	}
}

// If one worker cannot hold a standby, the rest of its process must be skipped.
func TestStickyChecksOneWorkerPerProcess(t *testing.T) {
	const tasks = 100
	a := Application{Standbys: 1, Subtopologies: []Subtopology{{tasks, true}}, Workers: make([]Worker, 1000)}
	// Each heap operation allocates, so allocations measure the workers checked.
	if n := testing.AllocsPerRun(1, func() { Sticky(a) }); n > 100*tasks {
		t.Errorf("%d tasks caused %v allocations, want at most 100 each", tasks, n)
	}
}

// A task's replicas span all zones, regardless of their previous placement.
func TestStickySpreadsStandbysAcrossZones(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{Tasks: 12, Stateful: true}}, Standbys: 2}
	for i := range 9 {
		a.Workers = append(a.Workers, Worker{Process: fmt.Sprint(i), Tags: []string{fmt.Sprint("zone", i%3), "same"}})
	}
	a.Workers[3].Standby = []Partition{{0, 0}, {0, 1}, {0, 2}, {0, 3}}
	assigned := Sticky(a)
	zones := map[Partition]map[string]bool{}
	maxLoad := 0
	for i, w := range assigned {
		maxLoad = max(maxLoad, len(w.Active)+len(w.Standby))
		for _, p := range slices.Concat(w.Active, w.Standby) {
			if zones[p] == nil {
				zones[p] = map[string]bool{}
			}
			zones[p][a.Workers[i].Tags[0]] = true
		}
	}
	for p, in := range zones {
		if len(in) != 3 {
			t.Errorf("task %v: got zones %v, want 3", p, in)
		}
	}
	if maxLoad > 5 {
		t.Errorf("a worker has %d of 36 tasks, want at most 5: %v", maxLoad, assigned)
	}
}

// Rack-aware standbys remain in place despite stateless tasks and reordered members.
func TestStickyRetainsRackAwareStandbys(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{Tasks: 12}, {Tasks: 12, Stateful: true}}, Standbys: 1}
	for i := range 3 {
		a.Workers = append(a.Workers, Worker{Process: fmt.Sprint(i), Tags: []string{fmt.Sprint("zone", i)}})
	}
	assigned := Sticky(a)
	previous := make(map[string][]Partition)
	for i := range a.Workers {
		a.Workers[i].Active, a.Workers[i].Standby = assigned[i].Active, assigned[i].Standby
		previous[a.Workers[i].Process] = assigned[i].Standby
	}
	slices.Reverse(a.Workers)
	for i, again := range Sticky(a) {
		if p := a.Workers[i].Process; !slices.Equal(again.Standby, previous[p]) {
			t.Errorf("standbys of process %s changed from %v to %v", p, previous[p], again.Standby)
		}
	}
}

func TestStickyScaleOutSplitsEverySubtopology(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{2, false}, {2, true}, {2, true}}, Workers: []Worker{{Process: "a"}}}
	a.Workers = []Worker{{Process: "a", Active: Sticky(a)[0].Active}, {Process: "b"}}
	if got, want := Sticky(a)[1].Active, []Partition{{0, 1}, {1, 1}, {2, 1}}; !slices.Equal(got, want) {
		t.Errorf("the new worker received %v, want %v", got, want)
	}
}
