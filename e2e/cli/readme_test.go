package cli

import (
	"os"
	"strings"
)

// testReadme runs the commands in the README's first sh code block.
func testReadme(s shell) {
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		s.t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "```sh\n")
	block, _, _ = strings.Cut(block, "```")
	last := commandResult{}
	for line := range strings.Lines(block) {
		command, ours := strings.CutPrefix(line, "bin/troupe ")
		if !ours {
			s.t.Fatalf("README command %q does not start with bin/troupe", line)
		}
		if last = s.run("", splitArgs(command)...); last.code != 0 {
			s.t.Errorf("%s%+v", line, last)
		}
	}
	if last.out != "hello\n" {
		s.t.Errorf("README commands printed %q, want hello", last.out)
	}
	s.checkCommands(expect{line: "topic delete greetings --yes", out: "greetings deleted"})
}
