package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// acceptance is what an operator has to type.
const acceptance = "I accept data loss"

// pipeTime is how long an answer is waited for that comes from no terminal: whoever pipes it has
// written it by then, and a pipe that stays open and empty is nobody.
const pipeTime = time.Second

var errNobody = errors.New("nothing was done: nobody answers here (--accept-data-loss does it without asking)")

// confirm has the operator agree to what is lost.
func confirm(c *cobra.Command, question string) error {
	fmt.Fprintf(c.OutOrStdout(), "\n%s: ", fmt.Sprintf(question, acceptance))
	in, typed := c.InOrStdin(), make(chan string, 1)
	var late <-chan time.Time
	if f, ok := in.(io.Writer); !ok || !cli.Terminal(f) {
		late = time.After(pipeTime)
	}
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // what there is of it counts
		typed <- line
	}()
	select {
	case <-late:
		return failure{errNobody}
	case line := <-typed:
		switch strings.TrimSpace(line) {
		case acceptance:
			return nil
		case "":
			return failure{errNobody}
		}
		return failure{errors.New("nothing was done")}
	}
}
