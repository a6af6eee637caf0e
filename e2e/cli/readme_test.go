package cli

import (
	"os"
	"strings"
)

// readme types the commands of the README's first message, from its own text.
func readme(s shell) {
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		s.t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "```sh\n")
	block, _, _ = strings.Cut(block, "```")
	last := ended{}
	for line := range strings.Lines(block) {
		command, ours := strings.CutPrefix(line, "bin/troupe ")
		if !ours {
			s.t.Fatalf("the README's first message begins with %q", line)
		}
		if last = s.types("", fields(command)...); last.code != 0 {
			s.t.Errorf("%s%+v", line, last)
		}
	}
	if last.out != "hello\n" {
		s.t.Errorf("who follows the README reads %q", last.out)
	}
	s.expects(expect{line: "topic delete greetings --yes", out: "greetings deleted"})
}
