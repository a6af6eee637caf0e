package security

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol"
)

// Token is the command for delegation tokens.
func Token(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "token", Aliases: []string{"tokens"}, Short: "Delegation tokens: what you may do, lent to a program for a time",
		Long: "Delegation tokens log in by SCRAM as the user that they belong to: the id is the user name, the secret the password, and the client says tokenauth=true (here: -X sasl.tokenauth=true).\n" +
			"They need delegation.token.secret.key on every node, and a login of your own that is none of them.",
		Example: "  troupe token create --max-life 12h --renewer scheduler\n  troupe token list\n  troupe token expire ID --yes",
	}
	c.AddCommand(tokenCreate(t), tokenList(t), tokenRenew(t), tokenExpire(t))
	return c
}

type tokenRow struct {
	ID        string    `json:"id"`
	Owner     string    `json:"owner"`
	Requester string    `json:"requester"`
	Renewers  []string  `json:"renewers"`
	Issued    time.Time `json:"issued"`
	Expires   time.Time `json:"expires"`
	Ends      time.Time `json:"ends"`
}

// secretRow is a token with what it is shown by.
type secretRow struct {
	ID      string    `json:"id"`
	Secret  string    `json:"secret"`
	Owner   string    `json:"owner"`
	Expires time.Time `json:"expires"`
	Ends    time.Time `json:"ends"`
}

func named(p kadm.Principal) string { return p.Type + ":" + p.Name }

func rowOf(d kadm.DelegationToken) tokenRow {
	row := tokenRow{ID: d.TokenID, Owner: named(d.Owner), Requester: named(d.TokenRequesterPrincipal), Renewers: []string{}, Issued: d.IssueTimestamp, Expires: d.ExpiryTimestamp, Ends: d.MaxTimestamp}
	for _, r := range d.Renewers {
		row.Renewers = append(row.Renewers, named(r))
	}
	return row
}

// principals reads names: alice is User:alice.
func principals(names []string) (all []kadm.Principal) {
	for _, name := range names {
		kind, rest, ok := strings.Cut(name, ":")
		if !ok {
			kind, rest = "User", name
		}
		all = append(all, kadm.Principal{Type: kind, Name: rest})
	}
	return all
}

func tokenCreate(t *cli.Tool) *cobra.Command {
	var owner string
	var renewers []string
	var life time.Duration
	c := &cobra.Command{
		Use: "create", Short: "Make a token, and print its secret", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			request := kadm.CreateDelegationToken{Renewers: principals(renewers), MaxLifetime: life}
			if owner != "" {
				request.Owner = &principals([]string{owner})[0]
			}
			made, err := s.Admin.CreateDelegationToken(ctx, request)
			if err != nil {
				return err
			}
			return s.PrintRows([]secretRow{{made.TokenID, base64.StdEncoding.EncodeToString(made.HMAC), named(made.Owner), made.ExpiryTimestamp, made.MaxTimestamp}})
		}),
	}
	c.Flags().StringVar(&owner, "owner", "", "whom it is a token of (default: you); others need create_tokens on that user")
	c.Flags().StringSliceVar(&renewers, "renewer", nil, "who may renew and expire it, besides the owner")
	c.Flags().DurationVar(&life, "max-life", 0, "how long it lives, however often it is renewed (default: as the cluster says)")
	return c
}

func tokenList(t *cli.Tool) *cobra.Command {
	var owners []string
	var secrets bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls", "describe"}, Short: "Tokens that are yours, or that you may see", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.DescribeDelegationTokens(ctx, principals(owners)...)
			if err != nil {
				return err
			}
			var rows []tokenRow
			var shown []secretRow
			for _, d := range all {
				rows = append(rows, rowOf(d))
				shown = append(shown, secretRow{d.TokenID, base64.StdEncoding.EncodeToString(d.HMAC), named(d.Owner), d.ExpiryTimestamp, d.MaxTimestamp})
			}
			if secrets {
				return s.PrintRows(shown)
			}
			return s.PrintRows(rows)
		}),
	}
	c.Flags().StringSliceVar(&owners, "owner", nil, "only those of these users")
	c.Flags().BoolVar(&secrets, "secrets", false, "print what they are shown by")
	return c
}

// altered does something to tokens by their ids.
func altered(ctx context.Context, s *cli.Session, ids []string, do func(kadm.DelegationToken) (string, error)) ([]cli.Result, error) {
	all, err := s.Admin.DescribeDelegationTokens(ctx)
	if err != nil {
		return nil, err
	}
	known := make(map[string]kadm.DelegationToken)
	for _, d := range all {
		known[d.TokenID] = d
	}
	var done []cli.Result
	for _, id := range ids {
		d, ok := known[id]
		if !ok {
			done = append(done, cli.Result{Name: id, Error: "there is no such token, or it is not yours: `troupe token list` shows those that are"})
			continue
		}
		did, err := do(d)
		done = append(done, cli.NewResult(id, did, err, ""))
	}
	return done, nil
}

func tokenRenew(t *cli.Tool) *cobra.Command {
	var life time.Duration
	c := &cobra.Command{
		Use: "renew ID…", Short: "Have tokens live on, up to their end", Args: cobra.MinimumNArgs(1),
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			done, err := altered(ctx, s, args, func(d kadm.DelegationToken) (string, error) {
				until, err := s.Admin.RenewDelegationToken(ctx, d.HMAC, life)
				return "expires " + cli.FormatCell(until), err
			})
			if err != nil {
				return err
			}
			return s.PrintResults(done)
		}),
	}
	c.Flags().DurationVar(&life, "for", 0, "how long from now on (default: as the cluster says)")
	return c
}

func tokenExpire(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var owners []string
	c := &cobra.Command{
		Use: "expire [ID…]", Aliases: []string{"rm", "delete"}, Short: "End tokens at once, and their connections",
		Long: "Ends tokens that you own or may renew. Those of others need alter on the cluster, and describe_tokens on their owner to be found.",
		Args: func(_ *cobra.Command, ids []string) error {
			if (len(ids) == 0) == (len(owners) == 0) {
				return cli.Usagef("name the ids of tokens, or their --owner")
			}
			return nil
		},
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, ids []string) (err error) {
			var done []cli.Result
			if len(ids) > 0 {
				done, err = altered(ctx, s, ids, func(d kadm.DelegationToken) (string, error) { return end(ctx, s, &a, d) })
			} else {
				done, err = endAllOf(ctx, s, &a, principals(owners))
			}
			switch {
			case err != nil:
				return err
			case a.PlanOnly():
				return errors.Join(s.PrintResults(done), a.FinishPlan())
			}
			return s.PrintResults(done)
		}),
	}
	c.Flags().StringSliceVar(&owners, "owner", nil, "all that these users own, or have made for others")
	a.AddFlags(c)
	return c
}

// end ends a token, unless that is only planned.
func end(ctx context.Context, s *cli.Session, a *cli.Approval, d kadm.DelegationToken) (string, error) {
	if a.PlanOnly() {
		return "would end", nil
	}
	_, err := s.Admin.ExpireDelegationToken(ctx, d.HMAC, protocol.EndAnyTokenMS*time.Millisecond)
	return "ended", err
}

// endAllOf ends the tokens that some users own, and those whose secrets they were given as they
// made them for others. One that they may only renew is somebody else's, and is named.
func endAllOf(ctx context.Context, s *cli.Session, a *cli.Approval, users []kadm.Principal) ([]cli.Result, error) {
	all, err := s.Admin.DescribeDelegationTokens(ctx, users...)
	var done []cli.Result
	for _, d := range all {
		if !slices.Contains(users, d.Owner) && !slices.Contains(users, d.TokenRequesterPrincipal) {
			s.Notef("the token %s of %s stays: as its renewer, the user may have read its secret",
				cli.Sanitize(d.TokenID), cli.Sanitize(named(d.Owner)))
			continue
		}
		did, err := end(ctx, s, a, d)
		done = append(done, cli.NewResult(d.TokenID, did, err, ""))
	}
	return done, err
}
