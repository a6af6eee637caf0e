package security

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// SetCredentials writes the credentials of each user in their order, and returns one result per
// user. No list may be empty.
func SetCredentials(ctx context.Context, s *cli.Session, byUser [][]kadm.UpsertSCRAM) []cli.Result {
	results := make([]cli.Result, len(byUser))
	for i, credentials := range byUser {
		results[i] = cli.Result{Name: credentials[0].User, Result: "updated"}
	}

	alterInRounds(results, byUser, func(round []kadm.UpsertSCRAM) (kadm.AlteredUserSCRAMs, error) {
		return s.Admin.AlterUserSCRAMs(ctx, nil, round)
	})
	return results
}

// DeleteUsers deletes all credentials of the users, and returns one result per user.
func DeleteUsers(ctx context.Context, s *cli.Session, users []kadm.DescribedUserSCRAM) []cli.Result {
	results := make([]cli.Result, len(users))
	byUser := make([][]kadm.DeleteSCRAM, len(users))
	for i, u := range users {
		results[i] = cli.Result{Name: u.User, Result: "deleted"}
		for _, c := range u.CredInfos {
			byUser[i] = append(byUser[i], kadm.DeleteSCRAM{User: u.User, Mechanism: c.Mechanism})
		}
	}

	alterInRounds(results, byUser, func(round []kadm.DeleteSCRAM) (kadm.AlteredUserSCRAMs, error) {
		return s.Admin.AlterUserSCRAMs(ctx, round, nil)
	})
	return results
}

// alterInRounds submits the next change of every user in one request, because Kafka allows one
// change per user in a request. A user's first failure replaces its result and ends its changes.
func alterInRounds[T any](results []cli.Result, byUser [][]T, submit func([]T) (kadm.AlteredUserSCRAMs, error)) {
	for next := 0; ; next++ {
		var round []T
		var users []int
		for i, changes := range byUser {
			if next < len(changes) && results[i].Error == "" {
				round = append(round, changes[next])
				users = append(users, i)
			}
		}
		if len(round) == 0 {
			return
		}

		altered, err := submit(round)
		for _, i := range users {
			name := results[i].Name
			if err := cmp.Or(err, altered[name].Err); err != nil {
				results[i] = cli.NewResult(name, "", err, altered[name].ErrMessage)
			}
		}
	}
}

// FindPlainUsers is like adminclient.Client.FindPlainUsers, but returns a Failure for each user
// that would retain a PLAIN password. Unchecked nodes cause a Failure if the cluster is known to
// have PLAIN users, and otherwise a note.
func FindPlainUsers(ctx context.Context, s *cli.Session, users ...string) (remaining []error, err error) {
	found, err := s.Admin.FindPlainUsers(ctx, users...)
	if incomplete := found.CheckComplete(); incomplete != nil {
		remaining = append(remaining, cli.Failf("%v", incomplete))
	} else if len(found.Unchecked) > 0 {
		s.Notef("%s", adminclient.DescribeUnchecked(found.Unchecked))
	}

	for _, user := range users {
		if err := found.CheckRevoked(user); err != nil {
			remaining = append(remaining, cli.Failf("%s", cli.Sanitize(err.Error())))
		}
	}
	return remaining, err
}
