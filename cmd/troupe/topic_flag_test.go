package main

import (
	"strings"
	"testing"
)

func TestSecondTopicIsRejected(t *testing.T) {
	for _, name := range []string{"backup restore", "backup verify", "cluster unpin"} {
		c, _, err := rootCommand().Find(strings.Fields(name))
		if err != nil {
			t.Fatal(err)
		}

		err = c.ParseFlags([]string{"--topic", "orders", "--topic", "prices"})
		if err == nil || !strings.Contains(err.Error(), "only one topic") {
			t.Errorf("%s: got %v, want an error about the second topic", name, err)
		}
	}
}
