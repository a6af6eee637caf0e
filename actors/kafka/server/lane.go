package server

// A large request takes long to arrive, and holds its memory meanwhile: on a small node one of them
// is the whole budget. Requests are therefore of three classes by their size, and none waits for
// the arrival of those of a larger class. It overtakes them in a lane, which is a small budget
// beyond the large one, with the same rules.

// The classes of requests.
const (
	smallClass = iota // up to smallRequest
	usualClass        // up to usualRequest
	largestClass
	classes
)

const (
	// usualRequest is more than clients send with their default settings, as a rule.
	usualRequest = 2 << 20
	// laneShare is the part of the limit that a class may take beyond it to overtake larger requests.
	laneShare = 8
)

// lane is what the budget knows of a class. Guarded by the budget's mutex.
type lane struct {
	unfinished int64  // bytes held by those of its requests that are still arriving
	over       *claim // who may go beyond the lane's share, so that halves do not fill it
}

func (c *claim) class() int {
	switch {
	case c.size <= smallRequest:
		return smallClass
	case c.size <= usualRequest:
		return usualClass
	}
	return largestClass
}

func (c *claim) lane() *lane { return &c.budget.lanes[c.class()] }

// setArrives notes that the request begins to arrive, or is there. The caller holds the mutex.
func (c *claim) setArrives(arrives bool) {
	switch {
	case arrives && !c.arrives:
		c.lane().unfinished += c.bytes
	case !arrives && c.arrives:
		c.lane().unfinished -= c.bytes
	}
	c.arrives = arrives
}

// overtakes reports whether n bytes may be taken of a budget that is full, because it is so with
// larger requests that are still arriving. The caller holds the budget's mutex.
func (c *claim) overtakes(n int64) bool {
	b, l := c.budget, c.lane()
	rest := b.used
	for _, larger := range b.lanes[c.class()+1:] {
		rest -= larger.unfinished
	}
	switch {
	case l.over == c:
		return true
	case rest == b.used || rest > b.limit:
		return false
	case rest == 0 || rest+n <= b.limit/laneShare:
		return true
	case l.over == nil:
		l.over = c
	}
	return l.over == c
}
