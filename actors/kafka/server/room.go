package server

import (
	"cmp"
	"errors"
	"math"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Where there are as many connections as there may be, one that nobody uses gives way to the next:
// the one that was idle longest, of an address that has as many as others have or more. Who comes
// first would keep every place otherwise, and nobody else would ever get in.

const (
	// leastIdle is how long a connection must have been idle to give way. Where all are used, who
	// comes next is turned away: clients would close each other's without an end.
	leastIdle = time.Second
	// mostIdlers is how many are looked for at a time: one look for each who comes would let a
	// flood of connections keep the server busy.
	mostIdlers = 64
	// silentShare: where more than one connection in so many is silent, only those give way. A crowd
	// that comes within leastIdle would else push out every client that pauses.
	silentShare = 4
	// beyond is how far the descriptor of a connection may lie in what is kept for files if
	// another one was closed for it. Further on files have become more, and connections have to
	// become fewer.
	beyond = leastReserve / 8
)

// idler is a connection that may give way, and since when it was idle when it was looked for.
type idler struct {
	c     *conn
	since latency.Timestamp
}

// idlers are those that were idle longest when the server looked. What has become idle since then
// has been so for less long.
type idlers struct {
	all  []idler           // the one that was idle longest first
	none latency.Timestamp // when there were none; nobody looks again for a moment
}

// idleSince tells when the connection was used last, 0 if it is now: a request is read, or waits
// for its answer.
func (c *conn) idleSince() latency.Timestamp {
	if c.reading.Load() || c.waiting.Load() > 0 {
		return 0
	}
	return latency.Timestamp(c.used.Load())
}

// rests notes that the server has read what the client has sent, and waits for more.
func (c *conn) rests() {
	c.used.Store(int64(latency.Now()))
	c.reading.Store(false)
}

// longestIdle returns the connection that is to give way, the zero idler if there is none. The
// caller holds mu.
func (s *Server) longestIdle() idler {
	now := latency.Now()
	if s.idle.none != 0 && time.Duration(s.idle.none.NanosUntil(now)) < leastIdle/10 {
		return idler{}
	}
	for {
		for len(s.idle.all) > 0 {
			first := s.idle.all[0]
			s.idle.all = s.idle.all[1:]
			if _, open := s.conns[first.c]; open && first.c.idleSince() == first.since && s.hasShare(first.c) {
				return first
			}
		}
		if s.idle = (idlers{all: s.findIdle(now)}); len(s.idle.all) == 0 {
			s.idle.none = now
			return idler{}
		}
	}
}

// hasShare reports whether a connection's address has its share of them all, or more.
func (s *Server) hasShare(c *conn) bool { return s.from[c.address]*len(s.from) >= len(s.conns) }

// silent reports whether the connection has never sent a whole request.
func (c *conn) silent() bool { return c.said.Load() == nil }

// besieged reports whether so many connections that could give way are silent that no others do.
func (s *Server) besieged() bool {
	silent := 0
	for c := range s.conns {
		if c.silent() && s.hasShare(c) {
			silent++
		}
	}
	return silent*silentShare > len(s.conns)
}

func (s *Server) findIdle(now latency.Timestamp) (all []idler) {
	besieged := s.besieged()
	for c := range s.conns {
		since := c.idleSince()
		if since == 0 || time.Duration(since.NanosUntil(now)) < s.options.LeastIdle || !s.hasShare(c) || besieged && !c.silent() {
			continue
		}
		at, _ := slices.BinarySearchFunc(all, since, func(i idler, m latency.Timestamp) int { return cmp.Compare(i.since, m) })
		if at < mostIdlers {
			all = slices.Insert(all[:min(len(all), mostIdlers-1)], at, idler{c, since})
		}
	}
	return all
}

// makeRoom closes a connection that is idle if there is no room for the one that has come, or for
// the next, and reports whether it did. It tells why the one that has come may not stay however
// much room there is.
func (s *Server) makeRoom(c *conn) (made bool, why string) {
	last, out := s.lastPlace(), idler{}
	s.mu.Lock()
	if why = s.barred(c); why == "" && (last || len(s.conns) >= s.options.MaxConnections) {
		out = s.longestIdle()
	}
	s.mu.Unlock()
	if out.c != nil {
		s.meters.gaveWay.Add(1)
		out.c.close()
		s.log.warn("the client that was idle longest was closed to have room for others", "client", out.c.nc.RemoteAddr(), "listener", out.c.listener,
			"idle", time.Duration(out.since.NanosUntil(latency.Now())).Round(time.Millisecond))
	}
	return out.c != nil, why
}

// lastPlace reports whether the next connection would take one of the descriptors that are kept
// for files.
func (s *Server) lastPlace() bool {
	most := mostDescriptor(s.options.Descriptors)
	return most > 0 && nextDescriptor() > most
}

// nextDescriptor is the number that whatever is opened next will have: the system gives out the
// smallest that is free. 0 if that cannot be told.
func nextDescriptor() int {
	f, err := os.Open(os.DevNull)
	if errors.Is(err, syscall.EMFILE) {
		return math.MaxInt
	}
	if err != nil {
		return 0
	}
	defer f.Close()
	return int(f.Fd())
}
