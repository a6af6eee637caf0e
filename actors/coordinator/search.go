package coordinator

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Sought is what topics are looked for by: whoever wants the same of one image finds the same.
type Sought struct {
	Image *metadata.Image
	Regex string // as consumer.WholeNames has it
	By    any    // who may know of some; comparable
}

// search is one that is under way.
type search struct {
	over  chan struct{}
	found []string
	done  bool // nobody called it off
}

// seeker is who has topics looked for.
type seeker struct {
	turn     actors.Semaphore
	searches int // under way, or waiting for the turn
}

// searchMS is how long one search goes on before it is another's turn.
const searchMS = 1

// Search returns the topics, in order, that a regular expression matches and somebody may know
// of; none if gone is closed before all were looked at.
// Some expressions take a second for all names, and clients choose them. So this is for those who
// may wait, not for coordinators: one search goes on at a time on a node, and after a moment the
// next does. Each client has one among them, however many it begins. Those who seek the same
// together wait for one.
func (s *TopicsSeen) Search(r actors.Runtime, what Sought, gone <-chan struct{}, may func(name string) bool) []string {
	for {
		one, begun := s.begin(what)
		if !begun {
			one.found, one.done = s.alone(r, what, gone, may)
			s.end(what, one)
			return one.found
		}
		if r.Wait(actors.Forever, one.over, gone) == 1 {
			return nil
		}
		if one.done {
			return one.found
		}
	}
}

// begin returns the search for something, and whether it was under way before.
func (s *TopicsSeen) begin(what Sought) (one *search, begun bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turn == nil {
		s.turn, s.searches, s.seekers = actors.NewSemaphore(), make(map[Sought]*search), make(map[any]*seeker)
	}
	if one, begun = s.searches[what]; !begun {
		one = &search{over: make(chan struct{})}
		s.searches[what] = one
	}
	return one, begun
}

func (s *TopicsSeen) end(what Sought, one *search) {
	s.mu.Lock()
	delete(s.searches, what)
	s.mu.Unlock()
	close(one.over)
}

// alone searches once no other search of the same client is under way. Until then it holds
// nothing: a client may begin thousands.
func (s *TopicsSeen) alone(r actors.Runtime, what Sought, gone <-chan struct{}, may func(name string) bool) (found []string, done bool) {
	by := s.enter(what.By)
	defer s.leave(what.By, by)
	if r.Wait(actors.Forever, by.turn, gone) == 1 {
		return nil, false
	}
	defer by.turn.Release()
	return what.among(r, s.turn, gone, may)
}

func (s *TopicsSeen) enter(who any) *seeker {
	s.mu.Lock()
	defer s.mu.Unlock()
	by := s.seekers[who]
	if by == nil {
		by = &seeker{turn: actors.NewSemaphore()}
		s.seekers[who] = by
	}
	by.searches++
	return by
}

func (s *TopicsSeen) leave(who any, by *seeker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if by.searches--; by.searches == 0 {
		delete(s.seekers, who)
	}
}

// among goes through all topics, a part at each turn; done is false if gone was closed before.
func (w Sought) among(r actors.Runtime, turn actors.Semaphore, gone <-chan struct{}, may func(name string) bool) (found []string, done bool) {
	pattern, err := consumer.WholeNames(w.Regex)
	if err != nil {
		return nil, true // as the group says to who asked
	}
	names := slices.Collect(maps.Keys(w.Image.Topics))
	for len(names) > 0 {
		if r.Wait(actors.Forever, turn, gone) == 1 {
			return nil, false
		}
		for end := r.Now().Add(searchMS * time.Millisecond); len(names) > 0 && !r.Now().After(end); names = names[1:] {
			if pattern.MatchString(names[0]) && may(names[0]) {
				found = append(found, names[0])
			}
		}
		turn.Release()
	}
	slices.Sort(found)
	return found, true
}
