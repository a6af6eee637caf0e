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

// confirmationPhrase is the text that the operator must type to accept data loss.
const confirmationPhrase = "I accept data loss"

// pipedInputTimeout limits the wait for non-terminal input, so that an open but empty pipe does not
// block the command.
const pipedInputTimeout = time.Second

var errNoConfirmation = errors.New("aborted: no confirmation received (use --accept-data-loss to skip the prompt)")

// confirmDataLoss returns an error unless the operator enters confirmationPhrase. prompt must
// contain one format verb for the phrase.
func confirmDataLoss(c *cobra.Command, prompt string) error {
	fmt.Fprintf(c.OutOrStdout(), "\n%s: ", fmt.Sprintf(prompt, confirmationPhrase))
	in, typed := c.InOrStdin(), make(chan string, 1)
	var timeout <-chan time.Time
	if f, ok := in.(io.Writer); !ok || !cli.IsTerminal(f) {
		timeout = time.After(pipedInputTimeout)
	}
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // Accept a line without a trailing newline.
		typed <- line
	}()
	select {
	case <-timeout:
		return runtimeError{errNoConfirmation}
	case line := <-typed:
		switch strings.TrimSpace(line) {
		case confirmationPhrase:
			return nil
		case "":
			return runtimeError{errNoConfirmation}
		}
		return runtimeError{errors.New("aborted: the confirmation did not match")}
	}
}
