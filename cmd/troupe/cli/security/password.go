package security

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// renewal is a new password of a user.
type renewal struct {
	to      kadm.UpsertSCRAM
	alone   bool // for its mechanism, and none of the others that the user has
	exactly bool // with its iterations, though the old one had more
}

// run sets it, and says by which mechanisms the old one still lets in.
func (r renewal) run(ctx context.Context, s *cli.Session) error {
	users, err := s.Admin.DescribeUserSCRAMs(ctx, r.to.User)
	if err = cmp.Or(err, users[r.to.User].Err); err != nil && !errors.Is(err, kerr.ResourceNotFound) {
		return err
	}
	old := users[r.to.User].CredInfos
	var done kadm.AlteredUserSCRAMs
	for _, one := range r.plan(old) { // Kafka alters a user once in a request
		if done, err = s.Admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{one}); err != nil || !done.Ok() {
			break
		}
		old = slices.DeleteFunc(old, func(c kadm.CredInfo) bool { return c.Mechanism == one.Mechanism })
	}
	for _, c := range old {
		s.Notef("the old password still counts for %s: `troupe user set-password` without --mechanism sets all", c.Mechanism)
	}
	if err != nil {
		return err
	}
	return s.PrintResults(alteredUsers(done, "has this password"))
}

// plan is what is set for a user who has some credentials.
func (r renewal) plan(has []kadm.CredInfo) []kadm.UpsertSCRAM {
	all := []kadm.UpsertSCRAM{r.to}
	for _, c := range has {
		one := r.to
		if one.Mechanism = c.Mechanism; !r.exactly {
			one.Iterations = max(one.Iterations, c.Iterations)
		}
		if c.Mechanism == r.to.Mechanism {
			all[0] = one
		} else if !r.alone {
			all = append(all, one)
		}
	}
	return all
}
