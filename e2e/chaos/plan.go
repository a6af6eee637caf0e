package chaos

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Fault is a temporary failure injected into a set of nodes.
type Fault struct {
	Kind     string
	Nodes    []int
	At       time.Duration // time since the start of the round
	Duration time.Duration
	Strength float64 // severity from 0 to 1, such as the loss rate or delay
	// Persistent holds the fault until writes resume, which must happen within Duration. It must be
	// the only fault in its round.
	Persistent  bool
	toggleTimes []time.Duration // for intermittent faults; relative to At
	active      bool            // current state of an intermittent fault
}

// String describes the fault's type, targets and timing.
func (f Fault) String() string {
	return fmt.Sprintf("%s %s at %s for %s", f.Kind, strings.Trim(fmt.Sprint(f.Nodes), "[]"),
		f.At.Round(time.Millisecond), f.Duration.Round(time.Millisecond))
}

// Round is a set of overlapping faults. The cluster must recover after the last fault ends.
type Round []Fault

// String lists the faults.
func (r Round) String() string {
	parts := make([]string, len(r))
	for i, f := range r {
		parts[i] = f.String()
	}
	return strings.Join(parts, "; ")
}

// Plan generates rounds deterministically from its fields.
type Plan struct {
	Seed  uint64
	Nodes int
	Kinds []string
}

// SingleFaultRounds returns one single-fault round per fault type. number selects the random stream.
func (p Plan) SingleFaultRounds(number int) (rounds []Round) {
	r := p.random(number)
	for _, i := range r.Perm(len(p.Kinds)) {
		rounds = append(rounds, Round{p.randomFault(r, p.Kinds[i], 0)})
	}
	return rounds
}

// Mixed returns n rounds with up to maxConcurrent faults each.
func (p Plan) Mixed(number, n, maxConcurrent int) (rounds []Round) {
	r := p.random(number)
	for range n {
		var round Round
		for range 1 + r.IntN(maxConcurrent) {
			kind := p.Kinds[r.IntN(len(p.Kinds))]
			at := randomDuration(r, 0, 3*time.Second)
			round = append(round, p.randomFault(r, kind, at))
		}
		rounds = append(rounds, round)
	}
	return rounds
}

// persistentKinds are the fault types that disable a node or link for as long as they last.
var persistentKinds = []string{"kill", "pause", "isolate", "split", "partial", "drop-inbound", "drop-outbound",
	"stuck-disk"}

// Persistent returns one round per suitable fault type. Each affects one node or link, and requires
// writes to resume within limit while the fault lasts.
func (p Plan) Persistent(number int, limit time.Duration) (rounds []Round) {
	r := p.random(number)
	for _, name := range p.Kinds {
		if !slices.Contains(persistentKinds, name) {
			continue
		}

		f := Fault{Kind: name, Nodes: oneNode(r, p.Nodes), Duration: limit, Persistent: true}
		if name == "partial" {
			f.Nodes = twoNodes(r, p.Nodes)
		}
		rounds = append(rounds, Round{f})
	}
	return rounds
}

// PowerLosses returns n rounds that each cut the power of all nodes at a random time. In every
// second round, one disk has been stalled since the start.
func (p Plan) PowerLosses(number, n int) (rounds []Round) {
	r := p.random(number)
	for i := range n {
		f := p.randomFault(r, "power", randomDuration(r, 0, 3*time.Second))
		f.Nodes = allNodes(r, p.Nodes)
		f.Duration = randomDuration(r, 0, time.Second)

		round := Round{f}
		if i%2 == 1 {
			round = append(round, Fault{Kind: "stuck-disk", Nodes: oneNode(r, p.Nodes), Duration: f.At + f.Duration})
		}
		rounds = append(rounds, round)
	}
	return rounds
}

// killStandby is the fault that kills nodes of the standby. A round has at most one.
const killStandby = "kill-standby"

// WithStandbyKills adds a kill of standby nodes to every second round, starting with the first. It
// does not change the other faults.
func (p Plan) WithStandbyKills(number int, rounds []Round) []Round {
	// The complement selects a different random stream from the one that generated the rounds.
	r := p.random(^number)
	p.Nodes = standbyNodes

	rounds = slices.Clone(rounds)
	for i := 0; i < len(rounds); i += 2 {
		f := p.randomFault(r, "kill", randomDuration(r, 0, 2*time.Second))
		f.Kind = killStandby
		rounds[i] = append(slices.Clone(rounds[i]), f)
	}
	return rounds
}

func (p Plan) random(number int) *rand.Rand { return rand.New(rand.NewPCG(p.Seed, uint64(number))) }

func (p Plan) randomFault(r *rand.Rand, name string, at time.Duration) Fault {
	k, err := kindOf(name)
	if err != nil {
		panic(err) // callers validate names
	}

	f := Fault{
		Kind:     name,
		Nodes:    k.selectNodes(r, p.Nodes),
		At:       at,
		Duration: randomDuration(r, k.minDuration, k.maxDuration),
		Strength: r.Float64(),
	}

	if k.maxToggleInterval > 0 {
		interval := func() time.Duration { return randomDuration(r, k.maxToggleInterval/4, k.maxToggleInterval) }
		for next := interval(); next < f.Duration; next += interval() {
			f.toggleTimes = append(f.toggleTimes, next)
		}
	}
	return f
}

func randomDuration(r *rand.Rand, lower, upper time.Duration) time.Duration {
	return lower + time.Duration(r.Int64N(int64(upper-lower)))
}

// faultPhase is a state transition of a fault.
type faultPhase int

const (
	phaseBegin  faultPhase = iota
	phaseToggle            // intermittent faults only
	phaseEnd
)

// event is a scheduled fault transition.
type event struct {
	at    time.Duration
	fault int // index in the round
	phase faultPhase
}

// timeline returns the round's events in chronological order.
func (r Round) timeline() (events []event) {
	for i, f := range r {
		events = append(events, event{at: f.At, fault: i, phase: phaseBegin})
		for _, toggle := range f.toggleTimes {
			events = append(events, event{at: f.At + toggle, fault: i, phase: phaseToggle})
		}
		events = append(events, event{at: f.At + f.Duration, fault: i, phase: phaseEnd})
	}

	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return events
}
