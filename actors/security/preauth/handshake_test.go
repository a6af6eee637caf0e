package preauth

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
)

// startHandshake returns a handshake with one byte of input and a channel for the result of reading
// it.
func startHandshake(t *testing.T, slots *FairSemaphore) (*Handshake, <-chan error) {
	client, c := net.Pipe()
	t.Cleanup(func() { client.Close() })
	h, read := slots.WrapHandshake(c, func() {}), make(chan error, 1)
	go client.Write([]byte{1})
	go func() {
		_, err := h.Read(make([]byte, 1))
		read <- err
	}()
	synctest.Wait()
	return h, read
}

// A handshake holds its slot while computing but not while waiting for its client.
func TestHandshakeReleasesSlot(t *testing.T) {
	for name, yield := range map[string]func(*Handshake){
		"Write": func(h *Handshake) { go h.Write([]byte{1}) },
		"Read":  func(h *Handshake) { go h.Read(make([]byte, 1)) },
		"End":   (*Handshake).End,
		"Close": func(h *Handshake) { h.Close(); h.Close() },
	} {
		synctest.Test(t, func(t *testing.T) {
			slots := NewFairSemaphore(1)
			first, _ := startHandshake(t, slots)
			_, second := startHandshake(t, slots)
			_, third := startHandshake(t, slots)
			if len(second) > 0 {
				t.Errorf("%s: two handshakes hold the only slot", name)
			}
			yield(first)
			synctest.Wait()
			if len(second) != 0 || len(third) != 1 { // the newest handshake of an address starts first
				t.Errorf("%s: got %d and %d completed reads, want 0 and 1", name, len(second), len(third))
			}
			slots.Release()
		})
	}
}

// Close interrupts a wait, and no slot is needed after End.
func TestHandshakeEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := NewFairSemaphore(0)
		h, read := startHandshake(t, slots)
		h.Close()
		if err := <-read; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Read interrupted by Close: got %v, want net.ErrClosed", err)
		}
		client, c := net.Pipe()
		h = slots.WrapHandshake(c, func() {})
		h.End()
		go client.Write([]byte{1})
		if _, err := h.Read(make([]byte, 1)); err != nil {
			t.Errorf("Read after End: %v", err)
		}
	})
}

// A client cannot bypass the semaphore by pipelining handshake messages.
func TestHandshakeWriteReacquiresSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := NewFairSemaphore(1)
		client, c := net.Pipe()
		defer client.Close()
		first, written := slots.WrapHandshake(c, func() {}), make(chan error, 1)
		go client.Write([]byte{1})
		if _, err := first.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		second, _ := startHandshake(t, slots)
		go client.Read(make([]byte, 1))
		go func() {
			_, err := first.Write([]byte{1})
			written <- err
		}()
		if synctest.Wait(); len(written) > 0 {
			t.Fatal("Write returned while another handshake held the slot")
		}
		second.End()
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}
