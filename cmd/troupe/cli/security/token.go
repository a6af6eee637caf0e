package security

import (
	"context"
	"encoding/base64"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// TokenCommand returns `troupe token`.
func TokenCommand(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "token", Aliases: []string{"tokens"}, Short: "Manage delegation tokens",
		Long: "A delegation token is a temporary SCRAM credential with its owner's permissions. " +
			"Clients use the token ID as the user name,\n" +
			"the secret as the password, and set tokenauth=true (in this CLI: -X sasl.tokenauth=true).\n" +
			"Every node needs delegation.token.secret.key. To manage tokens, authenticate with a " +
			"credential other than a token.",
		Example: "  troupe token create --max-lifetime 12h --renewer scheduler\n  troupe token list\n  troupe token expire ID --yes",
	}
	c.AddCommand(tokenCreateCommand(t), tokenListCommand(t), tokenRenewCommand(t), tokenExpireCommand(t))
	return c
}

type tokenRow struct {
	ID        string    `json:"id"`
	Owner     string    `json:"owner"`
	Requester string    `json:"requester"`
	Renewers  []string  `json:"renewers"`
	Issued    time.Time `json:"issued"`
	Expires   time.Time `json:"expires"`
	MaxExpiry time.Time `json:"max_expiry"`
}

// secretRow describes a token including its base64-encoded HMAC secret.
type secretRow struct {
	ID        string    `json:"id"`
	Secret    string    `json:"secret"`
	Owner     string    `json:"owner"`
	Expires   time.Time `json:"expires"`
	MaxExpiry time.Time `json:"max_expiry"`
}

func newSecretRow(d kadm.DelegationToken) secretRow {
	return secretRow{
		ID:        d.TokenID,
		Secret:    base64.StdEncoding.EncodeToString(d.HMAC),
		Owner:     formatPrincipal(d.Owner),
		Expires:   d.ExpiryTimestamp,
		MaxExpiry: d.MaxTimestamp,
	}
}

func formatPrincipal(p kadm.Principal) string { return p.Type + ":" + p.Name }

func newTokenRow(d kadm.DelegationToken) tokenRow {
	row := tokenRow{
		ID:        d.TokenID,
		Owner:     formatPrincipal(d.Owner),
		Requester: formatPrincipal(d.TokenRequesterPrincipal),
		Renewers:  []string{},
		Issued:    d.IssueTimestamp,
		Expires:   d.ExpiryTimestamp,
		MaxExpiry: d.MaxTimestamp,
	}
	for _, r := range d.Renewers {
		row.Renewers = append(row.Renewers, formatPrincipal(r))
	}
	return row
}

// parsePrincipals parses Type:name values. The type defaults to User.
func parsePrincipals(names []string) (all []kadm.Principal) {
	for _, name := range names {
		kind, rest, ok := strings.Cut(name, ":")
		if !ok {
			kind, rest = "User", name
		}
		all = append(all, kadm.Principal{Type: kind, Name: rest})
	}
	return all
}

func tokenCreateCommand(t *cli.Tool) *cobra.Command {
	var owner string
	var renewers []string
	var lifetime time.Duration
	c := &cobra.Command{
		Use: "create", Short: "Create a delegation token and print its secret", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			request := kadm.CreateDelegationToken{Renewers: parsePrincipals(renewers), MaxLifetime: lifetime}
			if owner != "" {
				request.Owner = &parsePrincipals([]string{owner})[0]
			}

			token, err := s.Admin.CreateDelegationToken(ctx, request)
			if err != nil {
				return err
			}
			return s.PrintRows([]secretRow{newSecretRow(token)})
		}),
	}

	c.Flags().StringVar(&owner,
		"owner", "", "token owner (default: you); another owner requires create_tokens on that user")
	addPrincipalsFlag(c.Flags(), &renewers, "renewer",
		"principals that may renew and expire the token in addition to its owner")
	c.Flags().DurationVar(&lifetime, "max-lifetime", 0,
		"maximum token lifetime, including renewals (default: the cluster setting)")
	return c
}

func tokenListCommand(t *cli.Tool) *cobra.Command {
	var owners []string
	var secrets bool
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls", "describe"},
		Short:   "List the delegation tokens that you own or may describe",
		Args:    cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.DescribeDelegationTokens(ctx, parsePrincipals(owners)...)
			if err != nil {
				return err
			}

			var rows []tokenRow
			var secretRows []secretRow
			for _, d := range all {
				rows = append(rows, newTokenRow(d))
				secretRows = append(secretRows, newSecretRow(d))
			}

			if secrets {
				return s.PrintRows(secretRows)
			}
			return s.PrintRows(rows)
		}),
	}

	addPrincipalsFlag(c.Flags(), &owners, "owner", "list only the tokens of these users")
	c.Flags().BoolVar(&secrets, "secrets", false, "print the token secrets")
	return c
}

// applyToTokens calls do for each token ID and collects the results.
func applyToTokens(
	ctx context.Context, s *cli.Session, ids []string, do func(context.Context, kadm.DelegationToken) (string, error),
) ([]cli.Result, error) {
	all, err := s.Admin.DescribeDelegationTokens(ctx)
	if err != nil {
		return nil, err
	}

	known := make(map[string]kadm.DelegationToken)
	for _, d := range all {
		known[d.TokenID] = d
	}

	progress := s.NewProgress("processed", len(ids), "tokens")
	return cli.Map(ctx, cli.ConcurrentRequests, progress, ids, func(ctx context.Context, id string) cli.Result {
		d, ok := known[id]
		if !ok {
			return cli.Result{
				Name:  id,
				Error: "token not found or not accessible: run `troupe token list` to list your tokens",
			}
		}
		action, err := do(ctx, d)
		return cli.NewResult(id, action, err, "")
	}), nil
}

func tokenRenewCommand(t *cli.Tool) *cobra.Command {
	var lifetime time.Duration
	c := &cobra.Command{
		Use: "renew ID…", Short: "Renew delegation tokens, up to their maximum lifetime", Args: cobra.MinimumNArgs(1),
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			renew := func(ctx context.Context, d kadm.DelegationToken) (string, error) {
				until, err := s.Admin.RenewDelegationToken(ctx, d.HMAC, lifetime)
				return "expires " + cli.FormatCell(until), err
			}
			results, err := applyToTokens(ctx, s, args, renew)
			if err != nil {
				return err
			}
			return s.PrintResults(results)
		}),
	}
	c.Flags().DurationVar(&lifetime, "for", 0, "renewal period, starting now (default: the cluster setting)")
	return c
}

func tokenExpireCommand(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var owners []string
	c := &cobra.Command{
		Use:     "expire [ID…]",
		Aliases: []string{"rm", "delete"},
		Short:   "Expire delegation tokens immediately and close their connections",
		Long: "Expire tokens that you own or may renew. Other tokens require alter on the cluster " +
			"and describe_tokens on their owner.",
		Args: func(_ *cobra.Command, ids []string) error {
			if (len(ids) == 0) == (len(owners) == 0) {
				return cli.Usagef("specify either token IDs or --owner")
			}
			return nil
		},
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, ids []string) (err error) {
			var results []cli.Result
			if len(ids) > 0 {
				results, err = applyToTokens(ctx, s, ids,
					func(ctx context.Context, d kadm.DelegationToken) (string, error) {
						return expireToken(ctx, s, &a, d)
					})
			} else {
				results, err = expireUserTokens(ctx, s, &a, parsePrincipals(owners))
			}

			if err != nil {
				return err
			}

			// Brokers omit the tokens that the caller may not describe, so an empty list is
			// conclusive only for a super user. The command must succeed for that user, because
			// revocation scripts run it whether or not tokens exist.
			if len(results) == 0 {
				const message = "found no token to expire: check the name, and that you have describe_tokens on that user"
				if !mayBeSuperUser(ctx, s) {
					return cli.Failf(message)
				}
				s.Notef(message)
			}
			return s.PrintOutcome(a, results...)
		}),
	}

	addPrincipalsFlag(c.Flags(), &owners, "owner", "expire all tokens that these users own or created")
	a.AddFlags(c)
	return c
}

// mayBeSuperUser reports whether the caller has ClusterAction. No Kafka API identifies a super
// user, but ordinary users do not need that permission.
func mayBeSuperUser(ctx context.Context, s *cli.Session) bool {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	cluster, err := request.RequestWith(ctx, s.Admin.Raw)
	return err == nil && cluster.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationClusterAction) != 0
}

// expireToken expires a token unless only a plan is requested, and returns the result text.
func expireToken(ctx context.Context, s *cli.Session, a *cli.Approval, d kadm.DelegationToken) (string, error) {
	if a.PlanOnly() {
		return "would be expired", nil
	}
	return "expired", s.Admin.RevokeToken(ctx, d)
}

// expireUserTokens expires the tokens that users hold, and warns of those that they can only renew.
func expireUserTokens(
	ctx context.Context, s *cli.Session, a *cli.Approval, users []kadm.Principal,
) ([]cli.Result, error) {
	held, renewable, err := s.Admin.UserTokens(ctx, users...)
	for _, d := range renewable {
		s.Notef("token %s of %s was not expired, but the user is a renewer and may know its secret",
			cli.Sanitize(d.TokenID), cli.Sanitize(formatPrincipal(d.Owner)))
	}

	expire := func(ctx context.Context, d kadm.DelegationToken) cli.Result {
		action, err := expireToken(ctx, s, a, d)
		return cli.NewResult(d.TokenID, action, err, "")
	}
	return cli.Map(ctx, cli.ConcurrentRequests, s.NewProgress("processed", len(held), "tokens"), held, expire), err
}
