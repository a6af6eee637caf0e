package preauth

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
)

// begun is a handshake whose client has sent something, and what becomes of reading that.
func begun(t *testing.T, turns *Turns) (*Handshake, <-chan error) {
	client, c := net.Pipe()
	t.Cleanup(func() { client.Close() })
	h, read := turns.Handshake(c), make(chan error, 1)
	go client.Write([]byte{1})
	go func() {
		_, err := h.Read(make([]byte, 1))
		read <- err
	}()
	synctest.Wait()
	return h, read
}

// Others wait for a handshake that is worked on, but for none that waits for its own client.
func TestHandshakesTakeTurns(t *testing.T) {
	for name, rests := range map[string]func(*Handshake){
		"it answers":              func(h *Handshake) { go h.Write([]byte{1}) },
		"it waits for its client": func(h *Handshake) { go h.Read(make([]byte, 1)) },
		"it is over":              (*Handshake).End,
		"it is closed":            func(h *Handshake) { h.Close(); h.Close() },
	} {
		synctest.Test(t, func(t *testing.T) {
			turns := NewTurns(1)
			first, _ := begun(t, turns)
			_, second := begun(t, turns)
			_, third := begun(t, turns)
			if len(second) > 0 {
				t.Errorf("%s: two are worked on at a time", name)
			}
			rests(first)
			synctest.Wait()
			if len(second) != 1 || len(third) != 0 {
				t.Errorf("%s: the second has %d turns, the third %d", name, len(second), len(third))
			}
			turns.Give()
		})
	}
}

// One that is closed waits no longer, and one that is over takes no turns.
func TestAHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns(0)
		h, read := begun(t, turns)
		h.Close()
		if err := <-read; !errors.Is(err, net.ErrClosed) {
			t.Errorf("it is closed, and reads: %v", err)
		}
		client, c := net.Pipe()
		h = turns.Handshake(c)
		h.End()
		go client.Write([]byte{1})
		if _, err := h.Read(make([]byte, 1)); err != nil {
			t.Errorf("it is over, and reads: %v", err)
		}
	})
}

// Who sends its next message ahead does not have that worked on out of turn.
func TestWhatFollowsAnAnswerWaitsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := NewTurns(1)
		client, c := net.Pipe()
		defer client.Close()
		first, written := turns.Handshake(c), make(chan error, 1)
		go client.Write([]byte{1})
		if _, err := first.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		second, _ := begun(t, turns)
		go client.Read(make([]byte, 1))
		go func() {
			_, err := first.Write([]byte{1})
			written <- err
		}()
		if synctest.Wait(); len(written) > 0 {
			t.Fatal("it goes on in the turn of another")
		}
		second.End()
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}
