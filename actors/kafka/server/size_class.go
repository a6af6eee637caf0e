package server

// A large request holds memory while it arrives, and on a small node it can fill the entire budget.
// Requests are therefore divided into three size classes, and never wait for a request of a larger
// class to arrive. Each class can overtake using a small additional allowance that follows the same
// rules as the main budget. A request whose large response is being sent is overtaken likewise.

// Request size classes.
const (
	smallClass  = iota // up to maxSmallRequestBytes
	mediumClass        // up to maxMediumRequestBytes
	largeClass
	numSizeClasses
)

const (
	// maxMediumRequestBytes exceeds the typical request size of clients with default settings.
	maxMediumRequestBytes = 2 << 20
	// overtakeDivisor sets a class's allowance for overtaking to limit/overtakeDivisor.
	overtakeDivisor = 8
)

// sizeClassState is the accounting of one size class. Guarded by the budget's mutex.
type sizeClassState struct {
	unfinished int64         // bytes held by requests that are being received or sent
	overLimit  *requestGrant // may exceed the allowance, so that partial requests cannot deadlock
}

func (g *requestGrant) sizeClass() int {
	switch {
	case g.size <= maxSmallRequestBytes:
		return smallClass
	case g.size <= maxMediumRequestBytes:
		return mediumClass
	}
	return largeClass
}

func (g *requestGrant) classState() *sizeClassState { return &g.budget.classes[g.sizeClass()] }

// setTransferring marks the start or the end of a transfer. The caller must hold the budget's mutex.
func (g *requestGrant) setTransferring(transferring bool) {
	switch {
	case transferring && !g.transferring:
		g.classState().unfinished += g.bytes
	case !transferring && g.transferring:
		g.classState().unfinished -= g.bytes
	}
	g.transferring = transferring
}

// tryOvertake reports whether g may acquire n bytes from a budget that is full of partially
// received larger requests. It may claim the over-limit slot of g's size class. The caller must
// hold the budget's mutex.
func (g *requestGrant) tryOvertake(n int64) bool {
	b := g.budget
	class := g.classState()

	var largerUnfinished int64
	for _, larger := range b.classes[g.sizeClass()+1:] {
		largerUnfinished += larger.unfinished
	}
	rest := b.usage.Total() - largerUnfinished

	// Unless g already holds the slot, it overtakes only if larger requests cause the shortage. If
	// none is arriving, or the rest alone exceeds the limit, g is subject to the main budget like
	// any other request.
	switch {
	case class.overLimit == g:
		return true
	case largerUnfinished == 0 || rest > b.limit:
		return false
	case rest == 0 || rest+n <= b.limit/overtakeDivisor:
		return true
	case class.overLimit == nil:
		class.overLimit = g
	}
	return class.overLimit == g
}
