package handler

import "github.com/troupe-mq/troupe/protocol/fairshare"

// Levels measures the pools of fetch sessions, share sessions and waiting fetches.
func (t *Table) Levels() []fairshare.Level {
	return append(append(t.sessions.levels(), t.shareSessions.levels()...), t.sessions.waiters.level())
}

func (s *fetchSessions) levels() []fairshare.Level {
	s.mu.Lock()
	defer s.mu.Unlock()
	return []fairshare.Level{
		s.slots.Level("fetch_sessions", int64(s.maxSessions())), s.memory.Level("fetch_session_memory", s.maxBytes()),
	}
}

func (s *shareSessions) levels() []fairshare.Level {
	s.mu.Lock()
	defer s.mu.Unlock()

	var slots, memory fairshare.Usage
	for _, session := range s.byMember {
		slots.Add(session.tenant, 1)
		memory.Add(session.tenant, int64(len(session.partitions))*partitionBytes)
	}

	return []fairshare.Level{
		slots.Level("share_sessions", int64(s.maxSessions())), memory.Level("share_session_memory", s.maxBytes()),
	}
}

func (w *fetchWaiters) level() fairshare.Level {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.usage.Level("waiting_fetches", w.limit())
}
