package cli

import (
	"strings"
	"testing"
)

func records(s shell) {
	s.expects(
		expect{line: "produce greetings hello", err: "1 record written to greetings, partition 0, offset 0"},
		expect{line: "produce greetings", in: "one\ntwo\nthree", err: "3 records written to greetings"},
		expect{line: "consume greetings --exit", out: "hello one two three"},
		expect{line: "consume greetings -e -o -2", out: "two three"},
		expect{line: "consume greetings -o 1:3", out: "one two"},
		expect{line: "consume greetings -o :end --grep ^t", out: "two three"},
		expect{line: "consume greetings -n 2 -f '%o=%v;'", out: "0=hello;1=one;"},
		expect{line: "consume greetings --offset @1h:@0s", out: "hello one two three"},
		expect{line: "consume greetings --offset @1h:@30m"},
		expect{line: "consume greetings --offset someday", err: `"someday" is no place in a log`, code: 2},
		expect{line: "consume greetings -e -o json", err: "--format json prints JSON", code: 2},
		expect{line: "consume nowhere -e", err: "nowhere:", code: 1},
		expect{line: "consume greetings -e -p 7", err: "greetings has no partition 7: it has 1", code: 2},
		expect{line: "consume gr.*gs --regex --exit", out: "hello one two three"},
		expect{line: "consume greeting --regex --exit", err: "no topic has a name that matches greeting", code: 1},
		expect{line: "consume gr.*gs --regex -g all -n 2", out: "hello one"},
		expect{line: "group rm all --yes", out: "all deleted"},
		expect{line: "topic trim greetings --to 40 --yes", err: "greetings-0: it ends at 4: --partition says", code: 1},
		expect{line: "topic trim greetings --to 1 --dry-run", out: "TOPIC PARTITION START NEW-START OFFSETS greetings 0 0 1 1"},
		expect{line: "consume greetings -f %q", err: "the format", code: 2},
		expect{line: "produce keyed -k k -H from=test -o '%k %v %o' x", out: "k x 0"},
		expect{line: "produce keyed -k k --tombstone", err: "offset 1"},
		expect{line: "produce keyed -f '%k\t%v\n'", in: "a\t1\nb\t2\n", err: "2 records"},
		expect{line: "produce keyed -f '%k\t%v\n'", in: "a 1", err: "record 1 of the input does not have the form", code: 1},
		expect{line: "produce keyed --acks some x", err: "--acks is all, 1 or 0", code: 2},
		expect{line: "produce keyed -p 9 x", err: "keyed: after 0 records", code: 1},
		expect{line: "consume keyed -e --format json", out: `"key":"k","value":"x","headers":[{"key":"from","value":"test"}]}`},
		expect{line: "consume keyed -e --format json", out: `"key":"k","value":null}`},
		expect{line: "produce bad/name x", err: "bad/name: after 0 records", code: 1},
	)
	s.t.Run("copies", func(t *testing.T) { copies(s.of(t)) })
	s.t.Run("hostile", func(t *testing.T) { hostile(s.of(t)) })
}

// copies: what consume prints as JSON, produce writes again as it was.
func copies(s shell) {
	s.types("\x00\xff\x1b]0;owned\x07", "produce", "odd", "-f", "%v{re[(?s).*]}")
	first := s.types("", "consume", "odd", "-e", "-f", "json")
	s.types(first.out, "produce", "odd", "-f", "json")
	if first.code != 0 {
		s.t.Fatalf("%+v", first)
	}
	again := s.types("", "consume", "odd", "-e", "-f", "%v{hex};")
	if !strings.HasPrefix(again.out, "00ff") || strings.Count(again.out, ";") != 2 || again.out[:len(again.out)/2] != again.out[len(again.out)/2:] {
		s.t.Errorf("%s\nbecame %s", first.out, again.out)
	}
}

// hostile: a value of ten megabytes goes through as it is; offsets are exact.
func hostile(s shell) {
	big := strings.Repeat("0123456789", 1<<20)
	s.expects(
		expect{line: "topic create big -p 1 --set max.message.bytes=20000000", out: "big created"},
		expect{line: "produce big -z none", in: big, err: "1 record"},
		expect{line: "produce greetings -z none", in: big, err: "max.message.bytes", code: 1},
	)
	if got := s.types("", "consume", "big", "-e"); got.out != big+"\n" {
		s.t.Errorf("%d bytes came back of %d: %s", len(got.out), len(big), got.err)
	}
}
