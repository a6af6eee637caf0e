package main

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

func TestFormatLogAttr(t *testing.T) {
	var out strings.Builder
	log := slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{ReplaceAttr: formatLogAttr}))
	log.Info("closed", "client", &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7}, "idle", time.Second, "node", 1)
	if want := `"client":"192.0.2.1:7","idle":"1s","node":1`; !strings.Contains(out.String(), want) {
		t.Errorf("got %s, want %s", &out, want)
	}
}
