package security

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/term"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// User is the command for users and their passwords.
func User(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "user", Aliases: []string{"users"}, Short: "Users that log in with a password (SCRAM)",
		Example: "  troupe user create alice              # asks for the password\n  troupe user list\n  troupe user delete alice --yes",
	}
	c.AddCommand(userList(t), userCreate(t), userDelete(t))
	return c
}

var mechanisms = map[string]kadm.ScramMechanism{"SCRAM-SHA-256": kadm.ScramSha256, "SCRAM-SHA-512": kadm.ScramSha512}

type userRow struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
	Iterations []int32  `json:"iterations"` // of each mechanism
}

func userList(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All users", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.DescribeUserSCRAMs(ctx)
			if err != nil {
				return err
			}
			var rows []userRow
			for _, u := range all.Sorted() {
				row := userRow{User: u.User, Mechanisms: []string{}, Iterations: []int32{}}
				for _, c := range u.CredInfos {
					row.Mechanisms, row.Iterations = append(row.Mechanisms, c.Mechanism.String()), append(row.Iterations, c.Iterations)
				}
				rows = append(rows, row)
			}
			return s.PrintRows(rows)
		}),
	}
}

// usualIterations are those that an attacker who has read the cluster's disk pays for each guess.
const usualIterations = 8192

func userCreate(t *cli.Tool) *cobra.Command {
	var mechanism string
	var iterations int32
	c := &cobra.Command{
		Use: "create NAME", Aliases: []string{"set-password"}, Short: "Make a user, or give one a new password", Args: cobra.ExactArgs(1),
		Long: "Makes a user, or gives one a new password, which is the first line of standard input. The cluster never learns the password itself.\n" +
			"It counts for SCRAM-SHA-512 and for every mechanism that the user has, so that the old one counts for none. With --mechanism\n" +
			"it counts for that one alone: clients can then move to it one by one.",
		RunE: func(c *cobra.Command, args []string) error {
			m, ok := mechanisms[strings.ToUpper(mechanism)]
			if !ok {
				return fmt.Errorf("--mechanism is SCRAM-SHA-256 or SCRAM-SHA-512, not %q", mechanism)
			}
			if iterations < sasl.MinIterations || iterations > sasl.MaxIterations {
				return fmt.Errorf("--iterations is %d to %d, not %d", sasl.MinIterations, sasl.MaxIterations, iterations)
			}
			password, err := readPassword(c.InOrStdin(), c.ErrOrStderr())
			if err != nil {
				return err
			}
			return t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
				to := kadm.UpsertSCRAM{User: args[0], Mechanism: m, Iterations: iterations, Password: password}
				return renewal{to, c.Flags().Changed("mechanism"), c.Flags().Changed("iterations")}.run(ctx, s)
			})(c, args)
		},
	}
	c.Flags().StringVar(&mechanism, "mechanism", "SCRAM-SHA-512", "SCRAM-SHA-256 or SCRAM-SHA-512, and no other")
	c.Flags().Int32Var(&iterations, "iterations", usualIterations, fmt.Sprintf("how often the password is hashed, %d to %d; unless this is given, never less than before", sasl.MinIterations, sasl.MaxIterations))
	return c
}

func alteredUsers(all kadm.AlteredUserSCRAMs, did string) (done []cli.Result) {
	for _, u := range all.Sorted() {
		done = append(done, cli.NewResult(u.User, did, u.Err, u.ErrMessage))
	}
	return done
}

// readPassword reads a line, unseen if a person types it.
func readPassword(in io.Reader, prompt io.Writer) (string, error) {
	line := ""
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		fmt.Fprint(prompt, "password: ")
		typed, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(prompt)
		if err != nil {
			return "", err
		}
		line = string(typed)
	} else {
		line, _ = bufio.NewReader(in).ReadString('\n') // the end of the input ends the line, too
	}
	if line = strings.TrimRight(line, "\r\n"); line == "" {
		return "", errors.New("a password is needed: type it, or give it as a line of standard input")
	}
	return line, nil
}

func userDelete(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	c := &cobra.Command{
		Use: "delete NAME…", Aliases: []string{"rm"}, Short: "Delete users with all their passwords and delegation tokens", Args: cobra.MinimumNArgs(1),
		Long: "Deletes the passwords of users, and ends the delegation tokens that they own or have made, as far as you may see those (describe_tokens).",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			users, err := s.Admin.DescribeUserSCRAMs(ctx, args...)
			if err != nil {
				return err
			}
			var all []cli.Result
			for _, u := range users.Sorted() {
				if u.Err == nil && !a.PlanOnly() {
					all = append(all, deleteUser(ctx, s, u))
				} else {
					all = append(all, cli.NewResult(u.User, "would be deleted", u.Err, u.ErrMessage))
				}
			}
			tokens, err := endTokens(ctx, s, &a, all) // last: until then the users could make more
			if all = append(all, tokens...); a.PlanOnly() {
				return errors.Join(s.PrintResults(all), err, a.FinishPlan())
			}
			return errors.Join(s.PrintResults(all), err)
		}),
	}
	a.AddFlags(c)
	return c
}

// endTokens ends the delegation tokens of the users that were deleted, or would be.
func endTokens(ctx context.Context, s *cli.Session, a *cli.Approval, users []cli.Result) ([]cli.Result, error) {
	var gone []kadm.Principal
	for _, u := range users {
		if u.Error == "" {
			gone = append(gone, kadm.Principal{Type: "User", Name: u.Name})
		}
	}
	if len(gone) == 0 {
		return nil, nil
	}
	done, err := endAllOf(ctx, s, a, gone)
	for i := range done {
		done[i].Name = "token " + done[i].Name
	}
	const later = "`troupe token expire --owner NAME` ends them"
	switch {
	case err == nil || errors.Is(err, kerr.DelegationTokenAuthDisabled):
		return done, nil
	case errors.Is(err, kerr.DelegationTokenRequestNotAllowed): // also where there are none
		s.Notef("delegation tokens, if the cluster has any, stay: only who has logged in sees them, and then %s", later)
		return nil, nil
	}
	return nil, cli.Failf("delegation tokens could not be looked for (%s): %s", cli.DescribeError(err, ""), later)
}

// deleteUser deletes passwords one by one: Kafka refuses a request that names a user twice.
func deleteUser(ctx context.Context, s *cli.Session, u kadm.DescribedUserSCRAM) cli.Result {
	for _, c := range u.CredInfos {
		deleted, err := s.Admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: u.User, Mechanism: c.Mechanism}}, nil)
		if err = cmp.Or(err, deleted[u.User].Err); err != nil {
			return cli.NewResult(u.User, "", err, deleted[u.User].ErrMessage)
		}
	}
	return cli.Result{Name: u.User, Result: "deleted"}
}
