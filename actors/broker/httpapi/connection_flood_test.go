//go:build long

package httpapi

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"
)

// The tests in this file need more than 1,024 file descriptors.

// Who connects and stays takes the room of nobody else.
func TestCallersMakeRoom(t *testing.T) {
	at := answering(t)
	var first net.Conn
	for i := range mostCallers + 1 {
		c, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if i == 0 {
			first = c
		}
	}
	first.SetReadDeadline(time.Now().Add(headerTimeout / 2)) // by when silence has not ended it
	if _, err := first.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the first of too many: %v", err)
	}
	if answer, err := http.Get("http://" + at); err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("%v, %v", answer, err)
	}
}
