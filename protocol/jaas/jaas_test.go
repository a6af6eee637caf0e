package jaas

import (
	"fmt"
	"testing"
)

// parseCases maps inputs to Kafka 4.4's result. An empty result means that Kafka rejects the input.
var parseCases = map[string]string{
	`M required;`:                                  `[{M map[]}]`,
	`a.M REQUIRED a=1 b = "2" 'c d'='3';`:          `[{a.M map[a:1 b:2 c d:3]}]`,
	`M required a=1; N optional a=2;`:              `[{M map[a:1]} {N map[a:2]}]`,
	`M required a=1 a=2;`:                          `[{M map[a:2]}]`,
	`M required user_zoë@x.y=p-$ä;`:                `[{M map[user_zoë@x.y:p-$ä]}]`,
	`M required /* a="1"; */ b=2 /*/ c=3 **/;`:     `[{M map[b:2]}]`,
	"M required // a=1\r b=2 / c=3\n d=4/5\n;":     `[{M map[b:2 d:4]}]`,
	"M required // it's \"\n a=1; /* never closed": `[{M map[a:1]}]`,
	`M required a="/* 1; */" b='//"' c="";`:        `[{M map[a:/* 1; */ b://" c:]}]`,
	`M required a="\"\\\q\t\101\477\61x\351\ä";`:   "[{M map[a:\"\\q\tA'71xéä]}]",
	"M required a=\"1\n b=2;":                      `[{M map[a:1 b:2]}]`,
	`M required a=1`:                               "",
	`M required a=1 // b=2;`:                       "",
	`M required a=1 /* b=2;`:                       "",
	`M required a="1;`:                             "",
	`M required a="1\`:                             "",
	`M required a;`:                                "",
	`M required a=;`:                               "",
	`M required # a=1;`:                            "",
	`M a=1;`:                                       "",
	`M required;;`:                                 "",
}

func TestParseMatchesKafka(t *testing.T) {
	for text, want := range parseCases {
		got, err := Parse(text)
		if (err != nil) != (want == "") || err == nil && fmt.Sprint(got) != want {
			t.Errorf("%q: %v, %v; want %s", text, got, err, want)
		}
	}
}

// Parsing must terminate for every input.
func FuzzRead(f *testing.F) {
	for text := range parseCases {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Parse(text); err != nil && got != nil {
			t.Errorf("got modules %v together with error %v", got, err)
		}
	})
}
