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
	"github.com/troupe-mq/troupe/protocol/textfile"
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
	cli.NoteCluster(c)
	fmt.Fprintf(c.OutOrStdout(), "\n%s: ", fmt.Sprintf(prompt, confirmationPhrase))

	in := c.InOrStdin()
	var timeout <-chan time.Time
	if f, ok := in.(io.Writer); !ok || !cli.IsTerminal(f) {
		timeout = time.After(pipedInputTimeout)
	}

	typed := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(textfile.NewReader(in)).ReadString('\n') // The newline is optional.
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

// dataLossApproval guards operations that can lose acknowledged records. --yes alone never accepts
// such a loss, because a script cannot know in advance whether the plan will include it.
type dataLossApproval struct {
	cli.Approval
	accepted bool
}

func (a *dataLossApproval) addFlags(c *cobra.Command) {
	a.AddFlags(c)
	c.Flags().Lookup("yes").Usage = "apply the plan; possible data loss still requires confirmation"
	c.Flags().BoolVar(&a.accepted, "accept-data-loss", false,
		"apply the plan and accept possible data loss without a confirmation prompt")
}

// confirm reports whether to apply the printed plan. If not, err is the command's result.
func (a *dataLossApproval) confirm(c *cobra.Command, mayLoseData bool, prompt string) (apply bool, err error) {
	switch {
	case a.DryRun():
		return false, a.FinishPlan()
	case a.accepted: // --accept-data-loss also implies --yes.
	case mayLoseData:
		err = confirmDataLoss(c, prompt)
	case a.PlanOnly():
		err = a.FinishPlan()
	}
	return err == nil, err
}
