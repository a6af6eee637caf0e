package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestConsumeFilters(t *testing.T) {
	s := startRegistryShell(t)
	s.checkCommands(expect{line: "topic create t -p 1", out: "created"})
	hoursAgo := func(n time.Duration) time.Time { return time.Now().Add(-n * time.Hour) }
	web := []kgo.RecordHeader{{Key: "source", Value: []byte("web")}}
	records := []*kgo.Record{
		{Topic: "t", Timestamp: hoursAgo(9), Key: []byte("a"), Value: []byte(`{"name": "M\u00fcller"}`)},
		{Topic: "t", Timestamp: hoursAgo(5), Key: []byte("ab"), Value: []byte(`{"items": [{"sku": 1}, {"sku": 2}]}`)},
		{Topic: "t", Timestamp: hoursAgo(1), Key: []byte("a"), Headers: web},
		{Topic: "t", Timestamp: hoursAgo(9)},
		{Topic: "t", Timestamp: hoursAgo(5)},
	}
	if err := s.client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	for args, want := range map[string]string{
		"-e --key a": "02", "-e -k a -H source=web": "2", "-e --contains Müller": "0", "-e --grep Mül+er": "0",
		"-e --field items.sku=2": "1", "-e --since 7h": "124", "--until 3h": "0134", "--since 7h --until 3h": "14",
		"--since 7h -o 2:end": "24", "-o @7h:3h": "14", "-o :@3h": "0134", "-o @7h:end": "124",
		"-o @10h:0s --since 7h --until 3h": "14",
	} {
		if got := s.run("", strings.Fields("consume t -f %o "+args)...); got != (commandResult{out: want}) {
			t.Errorf("consume %s: got %#v, want %q", args, got, want)
		}
	}

	s.checkCommands(
		expect{line: "consume t -e --key=", err: "--key must not be empty", code: 2},
		expect{line: "consume t -e --field a --field b", err: "only one condition", code: 2},
		expect{line: "consume t -e --field total>5", err: "the only comparison is PATH=VALUE", code: 2},
		expect{line: "consume t --until soon", err: `--until: invalid time "soon"`, code: 2},
		expect{line: "consume t --since 1h --until 2h", err: "must be after the start time", code: 2},
		expect{line: "consume t --until 1h --group g", err: "--until cannot be combined with --group", code: 2},
	)
}
