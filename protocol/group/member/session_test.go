package member

import "testing"

// Sessions begin a second after a load, for the coordinator before may answer until then. A
// heartbeat within that second must not take it back: the next one may go to the old coordinator.
func TestAHeartbeatShortensNoSession(t *testing.T) {
	s := Session{SessionMS: 6000, HeardBy: 1000 + 6000}
	if s.Seen(150, 6000); s.HeardBy != 7000 {
		t.Errorf("the session ends at %d, and was to last until 7000", s.HeardBy)
	}
	if s.Seen(2000, 6000); s.HeardBy != 8000 {
		t.Errorf("it ends at %d after a heartbeat at 2000", s.HeardBy)
	}
	if s.Seen(2000, 3000); s.HeardBy != 5000 {
		t.Errorf("it ends at %d, and sessions were set to 3000", s.HeardBy)
	}
}

// Nor does it if sessions were set to be a little longer meanwhile.
func TestALongerSettingShortensNoSession(t *testing.T) {
	s := Session{SessionMS: 6000, HeardBy: 1000 + 6000}
	if s.Seen(150, 6100); s.HeardBy != 7000 || s.SessionMS != 6100 {
		t.Errorf("a session of %d ends at %d, and was to last until 7000", s.SessionMS, s.HeardBy)
	}
}
