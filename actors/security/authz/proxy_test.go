package authz

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestGainsAccessVia(t *testing.T) {
	node := []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.1.0.1")}
	const allow, deny = "allow User:alice Read literal foo ", "deny User:* Read literal foo "
	for _, c := range []struct {
		acls            string
		known, anywhere bool // expected results at 10.0.0.1 and at an unknown address
	}{
		{allow + "*," + deny + "*", false, false},
		{allow + "127.0.0.1", true, true},
		{allow + "10.1.0.0/16", true, true},
		{allow + "10.0.0.0/8", false, true},
		{allow + "10.2.0.1", false, false},
		{allow + "127.0.0.1," + allow + "10.0.0.1", false, true},
		{allow + "127.0.0.1," + allow + "*", false, false},
		{allow + "127.0.0.1,allow User:alice Read literal bar 10.0.0.1", true, true},
		{deny + "10.0.0.1", true, true},
		{deny + "10.0.0.0/8", true, true},
		{deny + "10.2.0.1", false, true},
		{deny + "0.0.0.0/0", false, false},
		{"deny User:bob Read literal foo 10.0.0.1", false, false},
	} {
		var acls []metadata.ACL
		for one := range strings.SplitSeq(c.acls, ",") {
			acls = append(acls, parseACL(t, one))
		}
		rules := NewRules(Settings{}).WithACLs(buildACLs(t, acls...))
		known, anywhere :=
			rules.GainsAccessVia(alice, node), rules.GainsAccessVia(Client{Principal: alice.Principal}, node)
		if known != c.known || anywhere != c.anywhere {
			t.Errorf("%s: unexpected results: %t for a known address, %t for an unknown address",
				c.acls, known, anywhere)
		}
		super := NewRules(Settings{SuperUsers: []Principal{alice.Principal}}).WithACLs(buildACLs(t, acls...))
		if super.GainsAccessVia(alice, node) {
			t.Errorf("%s: got true for a super user, want false", c.acls)
		}
	}
}
