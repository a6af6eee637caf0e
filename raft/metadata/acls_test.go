package metadata

import (
	"bytes"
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
	limitToInitialLevel(t)
	h := newFixture(t, 1)
	a, b, c := newACL("a", "User:x"), newACL("b", "User:y"), newACL("c", "User:x")

	// ACLs are sorted and stored without duplicates.
	h.mustApply(Command{CreateACLs: &CreateACLs{[]ACL{b, a, a}}})
	before := h.m.Image().ACLs
	if got, want := before.All(), []ACL{a, b}; !slices.Equal(got, want) {
		t.Errorf("got ACLs %+v, want %+v", got, want)
	}
	if before.Count != 2 {
		t.Errorf("got ACL count %v, want 2", before.Count)
	}

	// A change copies only the ACLs of the affected principal.
	h.mustApply(Command{CreateACLs: &CreateACLs{[]ACL{c, a}}})
	after := h.m.Image().ACLs
	if got, want := after.All(), []ACL{a, b, c}; !slices.Equal(got, want) {
		t.Errorf("got ACLs %+v, want %+v", got, want)
	}
	if got, want := before.All(), []ACL{a, b}; !slices.Equal(got, want) {
		t.Errorf("previous image was mutated: got ACLs %+v, want %+v", got, want)
	}
	if &before.ByPrincipal["User:y"][0] != &after.ByPrincipal["User:y"][0] {
		t.Error("unchanged ACL slice was copied")
	}

	expectSameImage(t, mustRestore(t, checkGolden(t, "snapshot-acls", h.m.Snapshot())), h.m)

	// Deletion ignores unknown ACLs and removes principals without ACLs.
	h.mustApply(Command{DeleteACLs: &DeleteACLs{[]ACL{a, c, newACL("none", "User:z")}}})
	h.mustApply(Command{DeleteACLs: &DeleteACLs{}})
	remaining := h.m.Image().ACLs
	if got, want := remaining.All(), []ACL{b}; !slices.Equal(got, want) {
		t.Errorf("got remaining ACLs %+v, want %+v", got, want)
	}
	if got := len(remaining.ByPrincipal); got != 1 {
		t.Errorf("got principal count %v, want 1", got)
	}

	image := h.mustApply(Command{DeleteACLs: &DeleteACLs{[]ACL{b}}})
	if image.ACLs != nil {
		t.Errorf("got %+v after deleting all ACLs, want nil", image.ACLs)
	}
}

func TestACLsAreBounded(t *testing.T) {
	longtest.Require(t)
	h := newFixture(t, 1)
	many := func(n, bytes int) []ACL {
		all := make([]ACL, n)
		for at := range all {
			all[at] = newACL(fmt.Sprintf("%0*d", bytes, at), "User:x")
		}
		return all
	}

	// One oversized ACL fails the whole command.
	oversized := newACL(strings.Repeat("n", MaxACLBytes), "User:x")
	create := &CreateACLs{[]ACL{newACL("a", "User:x"), oversized}}
	h.mustRejectWithCode(Command{CreateACLs: create}, kerr.PolicyViolation)

	// At the maximum count, only existing ACLs are accepted.
	all := many(MaxACLs, 8)
	h.mustApply(Command{CreateACLs: &CreateACLs{all}})
	h.mustApply(Command{CreateACLs: &CreateACLs{all[:2]}})
	h.mustRejectWithCode(Command{CreateACLs: &CreateACLs{[]ACL{newACL("a", "User:x")}}}, kerr.PolicyViolation)

	// Large ACLs reach the limit on the total size first.
	h.mustApply(Command{DeleteACLs: &DeleteACLs{all}})
	large := many(maxTotalACLBytes/MaxACLBytes+10, MaxACLBytes-10)
	h.mustApply(Command{CreateACLs: &CreateACLs{large[:2000]}})
	h.mustRejectWithCode(Command{CreateACLs: &CreateACLs{large[2000:]}}, kerr.PolicyViolation)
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
			acls := some.Draw(t, "acls")
			create := rapid.Bool().Draw(t, "create")

			for _, acl := range acls {
				if create {
					model[acl] = true
				} else {
					delete(model, acl)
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
			all := got.All()
			if len(all) != len(model) {
				t.Fatalf("got %d ACLs %+v, want the %d in %v", len(all), all, len(model), model)
			}
			if got != nil && got.Count != len(model) {
				t.Fatalf("got Count %d, want %d", got.Count, len(model))
			}
			for _, acl := range all {
				if !model[acl] {
					t.Fatalf("got ACL %+v, want only those in %v", acl, model)
				}
			}
		}
	})
}
