package handler

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// nameStoringRequests each send a request that stores a name in the metadata, and return its error
// code.
var nameStoringRequests = map[string]func(*testing.T, Cluster, string) int16{
	"token": func(t *testing.T, c Cluster, name string) int16 {
		r := kmsg.NewPtrCreateDelegationTokenRequest()
		r.Renewers = []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "User", PrincipalName: name}}
		return callHandler[*kmsg.CreateDelegationTokenResponse](t, tokenCluster{c},
			withAuthenticatedSession(t, createDelegationToken), r).ErrorCode
	},
	"quota": func(t *testing.T, c Cluster, name string) int16 {
		r := &kmsg.AlterClientQuotasRequest{
			Entries: []kmsg.AlterClientQuotasRequestEntry{quotaEntry("user", &name, "producer_byte_rate", 1)},
		}
		return callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, r).Entries[0].ErrorCode
	},
	"ACL": func(t *testing.T, c Cluster, name string) int16 {
		return callHandler[*kmsg.CreateACLsResponse](t, c, createACLs, createACLsRequest(name)).Results[0].ErrorCode
	},
}

// JSON can expand one byte to six, and the metadata snapshot must fit in one message. Rejected
// names must not reach the metadata log either.
func TestNameLimitsUseEncodedSize(t *testing.T) {
	for kind, send := range nameStoringRequests {
		for _, name := range []string{
			strings.Repeat("<", 4000), strings.Repeat("\x01", 4000), strings.Repeat("a", 1<<20),
		} {
			c := newACLCluster(t)
			before := c.Image()
			if code := send(t, c, name); code != kerr.PolicyViolation.Code || c.Image() != before {
				t.Errorf("%s with %d of %q: code %d, %d entries, a snapshot of %d bytes",
					kind, len(name), name[0], code, c.Image().Index-before.Index, len(c.machine.Snapshot()))
			}
		}
		if code := send(t, newACLCluster(t), strings.Repeat("é", 2000)); code != 0 {
			t.Errorf("%s with a long name: %v", kind, kerr.ErrorForCode(code))
		}
	}
}
