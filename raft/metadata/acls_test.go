package metadata

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func newACL(name, principal string) ACL {
	return ACL{Kind: 2, Pattern: 3, Name: name, Principal: principal, Host: "*", Operation: 3, Permission: 3}
}

func TestACLs(t *testing.T) {
	h := newFixture(t, 1)
	a, b, c := newACL("a", "User:x"), newACL("b", "User:y"), newACL("c", "User:x")
	h.mustApply(Command{CreateACLs: &CreateACLs{[]ACL{b, a, a}}})
	before := h.m.Image().ACLs
	if got := before.All(); !slices.Equal(got, []ACL{a, b}) || before.Count != 2 {
		t.Errorf("%d: %+v", before.Count, got)
	}
	h.mustApply(Command{CreateACLs: &CreateACLs{[]ACL{c, a}}})
	after := h.m.Image().ACLs
	if !slices.Equal(after.All(), []ACL{a, b, c}) || !slices.Equal(before.All(), []ACL{a, b}) {
		t.Errorf("%+v, before %+v", after, before)
	}
	if &before.ByPrincipal["User:y"][0] != &after.ByPrincipal["User:y"][0] {
		t.Error("unchanged ACL slice was copied")
	}
	restored := NewMachine()
	if err := restored.Restore(checkGolden(t, "snapshot-acls", h.m.Snapshot())); err != nil ||
		!restored.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %+v (%v)", restored.Image().ACLs, err)
	}
	h.mustApply(Command{DeleteACLs: &DeleteACLs{[]ACL{a, c, newACL("none", "User:z")}}})
	h.mustApply(Command{DeleteACLs: &DeleteACLs{}})
	if got := h.m.Image().ACLs; !slices.Equal(got.All(), []ACL{b}) || len(got.ByPrincipal) != 1 {
		t.Errorf("%+v", got)
	}
	if h.mustApply(Command{DeleteACLs: &DeleteACLs{[]ACL{b}}}).ACLs != nil {
		t.Error("ACLs is non-nil after deleting all ACLs")
	}
}

func TestACLsAreBounded(t *testing.T) {
	longtest.Require(t)
	h := newFixture(t, 1)
	if err := h.mustReject(Command{
		CreateACLs: &CreateACLs{[]ACL{newACL("a", "User:x"), newACL(strings.Repeat("n", MaxACLBytes), "User:x")}},
	}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	many := func(n, bytes int) []ACL {
		all := make([]ACL, n)
		for at := range all {
			all[at] = newACL(fmt.Sprintf("%0*d", bytes, at), "User:x")
		}
		return all
	}
	all := many(MaxACLs, 8)
	h.mustApply(Command{CreateACLs: &CreateACLs{all}})
	h.mustApply(Command{CreateACLs: &CreateACLs{all[:2]}})
	if err := h.mustReject(Command{CreateACLs: &CreateACLs{[]ACL{newACL("a", "User:x")}}}); !errors.Is(err,
		kerr.PolicyViolation) {
		t.Error(err)
	}
	h.mustApply(Command{DeleteACLs: &DeleteACLs{all}})
	large := many(maxTotalACLBytes/MaxACLBytes+10, MaxACLBytes-10)
	h.mustApply(Command{CreateACLs: &CreateACLs{large[:2000]}})
	if err := h.mustReject(Command{CreateACLs: &CreateACLs{large[2000:]}}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
}

// Random creations and deletions match a set model and never mutate an earlier image.
func TestRandomACLs(t *testing.T) {
	h := newFixture(t, 1)
	some := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) ACL {
		return newACL(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name"),
			rapid.SampledFrom([]string{"User:x", "User:y", "User:*"}).Draw(t, "principal"))
	}), 0, 5)
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		model := map[ACL]bool{}
		h.m.image = h.m.image.cloneAt(h.index)
		h.m.image.ACLs = nil
		for range rapid.IntRange(1, 8).Draw(t, "commands") {
			before, snapshotBefore := h.m.Image(), h.m.Snapshot()
			acls, create := some.Draw(t, "acls"), rapid.Bool().Draw(t, "create")
			for _, acl := range acls {
				if delete(model, acl); create {
					model[acl] = true
				}
			}
			if create {
				h.mustApply(Command{CreateACLs: &CreateACLs{acls}})
			} else {
				h.mustApply(Command{DeleteACLs: &DeleteACLs{acls}})
			}
			if !bytes.Equal((&Machine{image: before}).Snapshot(), snapshotBefore) {
				t.Fatal("previous image was mutated")
			}
			got := h.m.Image().ACLs
			if all := got.All(); len(all) != len(model) || got != nil && got.Count != len(model) ||
				slices.ContainsFunc(all, func(a ACL) bool { return !model[a] }) {
				t.Fatalf("%+v, want %v", all, model)
			}
		}
	})
}
