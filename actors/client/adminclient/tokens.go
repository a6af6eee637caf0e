package adminclient

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol"
)

// UserTokens contains the delegation tokens that involve some users.
type UserTokens struct {
	// Held must be revoked with the users' access. It has the tokens that they own or created, since
	// a creator also knows the secret.
	Held []kadm.DelegationToken
	// Renewable has the tokens of other users that they can renew.
	Renewable []kadm.DelegationToken
	// MayBeIncomplete is set if the broker reports that the client lacks DescribeTokens on a user.
	MayBeIncomplete bool
}

// Holds reports whether user owns or created t.
func Holds(user kadm.Principal, t kadm.DelegationToken) bool {
	return user == t.Owner || user == t.TokenRequesterPrincipal
}

// ListUserTokens lists the users' delegation tokens that the client may describe. The tokens have
// only an ID, an HMAC, an owner and a requester.
func (cl Client) ListUserTokens(ctx context.Context, users ...kadm.Principal) (found UserTokens, err error) {
	request := kmsg.NewPtrDescribeDelegationTokenRequest()
	request.UnknownTags.Set(clusterinfo.RemovalTag, nil)
	for _, user := range users {
		request.Owners = append(request.Owners,
			kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: user.Type, PrincipalName: user.Name})
	}

	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return found, err
	}

	found.MayBeIncomplete = clusterinfo.HasRemovalTag(&response.UnknownTags)
	for _, d := range response.TokenDetails {
		t := kadm.DelegationToken{
			TokenID: d.TokenID,
			HMAC:    d.HMAC,
			Owner:   kadm.Principal{Type: d.PrincipalType, Name: d.PrincipalName},
			TokenRequesterPrincipal: kadm.Principal{
				Type: d.TokenRequesterPrincipalType, Name: d.TokenRequesterPrincipalName,
			},
		}
		if slices.ContainsFunc(users, func(user kadm.Principal) bool { return Holds(user, t) }) {
			found.Held = append(found.Held, t)
		} else {
			found.Renewable = append(found.Renewable, t)
		}
	}
	return found, kerr.ErrorForCode(response.ErrorCode)
}

// MayHideTokens reports whether the broker states that the client cannot describe every token.
// Kafka never does.
func (cl Client) MayHideTokens(ctx context.Context) (bool, error) {
	all, err := cl.ListUserTokens(ctx) // Without users, the request covers all owners.
	return all.MayBeIncomplete, err
}

// RevokeToken expires t immediately. Another user's token requires Alter on the cluster.
func (cl Client) RevokeToken(ctx context.Context, t kadm.DelegationToken) error {
	// kadm replaces every negative period with -1.
	request := kmsg.NewPtrExpireDelegationTokenRequest()
	request.HMAC, request.ExpiryPeriodMillis = t.HMAC, protocol.ForceExpireTokenMS
	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.ErrorCode)
}
