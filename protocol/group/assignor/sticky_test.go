package assignor

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestTasksAreShared holds Sticky to what it says, over changes of workers, processes and tasks.
func TestTasksAreShared(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := Application{Standbys: rapid.IntRange(0, 2).Draw(t, "standbys")}
		for range rapid.IntRange(1, 3).Draw(t, "subtopologies") {
			a.Subtopologies = append(a.Subtopologies, Subtopology{rapid.Int32Range(1, 7).Draw(t, "tasks"), rapid.Bool().Draw(t, "stateful")})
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
			shared(t, a, got)
			for round := 0; ; round++ {
				for i := range a.Workers {
					a.Workers[i].Active, a.Workers[i].Standby = got[i].Active, got[i].Standby
				}
				again := Sticky(a)
				if fmt.Sprint(again) == fmt.Sprint(got) {
					break
				}
				for i := range got {
					if round == 3 || !slices.Equal(again[i].Active, got[i].Active) { // copies may even out later
						t.Fatalf("%v became %v, though nothing has changed", got, again)
					}
				}
				got = again
			}
		}
	})
}

func shared(t *rapid.T, a Application, got []Tasks) {
	active, standby := make(map[Partition]int), make(map[Partition]int)
	processes := make(map[string]map[Partition]bool)
	least, most := 1<<30, 0
	for i, has := range got {
		p := a.Workers[i].Process
		if processes[p] == nil {
			processes[p] = make(map[Partition]bool)
		}
		for _, task := range slices.Concat(has.Active, has.Standby) {
			if processes[p][task] {
				t.Fatalf("process %s has task %v twice", p, task)
			}
			processes[p][task] = true
		}
		for _, task := range has.Active {
			active[task]++
		}
		for _, task := range has.Standby {
			standby[task]++
		}
		least, most = min(least, len(has.Active)), max(most, len(has.Active))
	}
	if most-least > 1 {
		t.Fatalf("somebody does %d tasks, and somebody else %d: %v", most, least, got)
	}
	for i, s := range a.Subtopologies {
		for n := range s.Tasks {
			task, copies := Partition{i, n}, 0
			if s.Stateful {
				copies = min(a.Standbys, len(processes)-1)
			}
			if active[task] != 1 || standby[task] != copies {
				t.Fatalf("task %v is done %d times and has %d copies, not %d: %v", task, active[task], standby[task], copies, got)
			}
		}
	}
}

// TestTasksGoWhereTheirStateIs: one who comes back gets what it has on disk, and takes no more from
// the others than its part.
func TestTasksGoWhereTheirStateIs(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{4, true}}, Workers: []Worker{
		{Process: "a", Active: partitions(0, 0, 1, 2, 3)}, {Process: "b", Standby: partitions(0, 3, 2)},
	}}
	if got := fmt.Sprint(Sticky(a)); got != "[{[{0 0} {0 1}] []} {[{0 2} {0 3}] []}]" {
		t.Errorf("%s", got)
	}
}

// TestThreadsOfAProcessAreNotAskedInTurn: a copy that one of them cannot have, none can.
func TestThreadsOfAProcessAreNotAskedInTurn(t *testing.T) {
	const tasks = 100
	a := Application{Standbys: 1, Subtopologies: []Subtopology{{tasks, true}}, Workers: make([]Worker, 1000)}
	// each worker that is asked is taken from a heap, which takes memory
	if n := testing.AllocsPerRun(1, func() { Sticky(a) }); n > 100*tasks {
		t.Errorf("%d tasks take %v pieces of memory", tasks, n)
	}
}

// TestCopiesAreApart: the states of a task are in as many zones as there are, wherever they were.
func TestCopiesAreApart(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{Tasks: 12, Stateful: true}}, Standbys: 2}
	for i := range 9 {
		a.Workers = append(a.Workers, Worker{Process: fmt.Sprint(i), Tags: []string{fmt.Sprint("zone", i%3), "same"}})
	}
	a.Workers[3].Standby = []Partition{{0, 0}, {0, 1}, {0, 2}, {0, 3}}
	has := Sticky(a)
	zones := map[Partition]map[string]bool{}
	most := 0
	for i, w := range has {
		most = max(most, len(w.Active)+len(w.Standby))
		for _, p := range slices.Concat(w.Active, w.Standby) {
			if zones[p] == nil {
				zones[p] = map[string]bool{}
			}
			zones[p][a.Workers[i].Tags[0]] = true
		}
	}
	for p, in := range zones {
		if len(in) != 3 {
			t.Errorf("the states of task %v are in %v", p, in)
		}
	}
	if most > 5 {
		t.Errorf("somebody has %d of 36: %v", most, has)
	}
}

// TestCopiesApartStay: beside tasks without state, and whatever the order of the members, copies
// stay where the state is.
func TestCopiesApartStay(t *testing.T) {
	a := Application{Subtopologies: []Subtopology{{Tasks: 12}, {Tasks: 12, Stateful: true}}, Standbys: 1}
	for i := range 3 {
		a.Workers = append(a.Workers, Worker{Process: fmt.Sprint(i), Tags: []string{fmt.Sprint("zone", i)}})
	}
	has := Sticky(a)
	was := make(map[string][]Partition)
	for i := range a.Workers {
		a.Workers[i].Active, a.Workers[i].Standby = has[i].Active, has[i].Standby
		was[a.Workers[i].Process] = has[i].Standby
	}
	slices.Reverse(a.Workers)
	for i, again := range Sticky(a) {
		if p := a.Workers[i].Process; !slices.Equal(again.Standby, was[p]) {
			t.Errorf("the copies of process %s were %v and are %v", p, was[p], again.Standby)
		}
	}
}
