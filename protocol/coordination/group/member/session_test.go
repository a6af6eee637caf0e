package member

import "testing"

// Sessions start one second after loading, because the previous coordinator may respond until then.
// An earlier heartbeat must preserve that extension, since the next heartbeat may reach the old
// coordinator.
func TestSessionNotShortenedByHeartbeat(t *testing.T) {
	s := Session{SessionMS: 6000, ExpiresAt: 1000 + 6000}
	if s.Touch(150, 6000); s.ExpiresAt != 7000 {
		t.Errorf("got deadline %d, want 7000", s.ExpiresAt)
	}
	if s.Touch(2000, 6000); s.ExpiresAt != 8000 {
		t.Errorf("got deadline %d after a heartbeat at 2000, want 8000", s.ExpiresAt)
	}
	if s.Touch(2000, 3000); s.ExpiresAt != 5000 {
		t.Errorf("got deadline %d after reducing the timeout, want 5000", s.ExpiresAt)
	}
}

// A slightly longer session timeout must preserve the failover extension.
func TestSessionNotShortenedByLongerTimeout(t *testing.T) {
	s := Session{SessionMS: 6000, ExpiresAt: 1000 + 6000}
	if s.Touch(150, 6100); s.ExpiresAt != 7000 || s.SessionMS != 6100 {
		t.Errorf("got timeout %d and deadline %d, want 6100 and 7000", s.SessionMS, s.ExpiresAt)
	}
}
