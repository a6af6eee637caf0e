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
)

func aclOf(name, principal string) ACL {
	return ACL{Kind: 2, Pattern: 3, Name: name, Principal: principal, Host: "*", Operation: 3, Permission: 3}
}

// newExtendedHouse is a house that works at the level of access control, of nodes that support
// nothing beyond: so golden snapshots were written.
func newExtendedHouse(t *testing.T) *house {
	now := Features
	t.Cleanup(func() { Features = now })
	Features = map[string]LevelRange{ClusterVersion: {Min: 1, Max: LevelExtended}}
	h := newHouseOfThisBuild(t, 1)
	h.must(Command{UpdateFeatures: &UpdateFeatures{Updates: []FeatureUpdate{{Name: ClusterVersion, Level: LevelExtended}}}})
	return h
}

func TestACLs(t *testing.T) {
	h := newExtendedHouse(t)
	a, b, c := aclOf("a", "User:x"), aclOf("b", "User:y"), aclOf("c", "User:x")
	h.must(Command{CreateACLs: &CreateACLs{[]ACL{b, a, a}}})
	before := h.m.Image().ACLs
	if got := before.All(); !slices.Equal(got, []ACL{a, b}) || before.Count != 2 {
		t.Errorf("%d: %+v", before.Count, got)
	}
	h.must(Command{CreateACLs: &CreateACLs{[]ACL{c, a}}})
	after := h.m.Image().ACLs
	if !slices.Equal(after.All(), []ACL{a, b, c}) || !slices.Equal(before.All(), []ACL{a, b}) {
		t.Errorf("%+v, before %+v", after, before)
	}
	if &before.ByPrincipal["User:y"][0] != &after.ByPrincipal["User:y"][0] {
		t.Error("a list that did not change was made anew")
	}
	again := NewMachine()
	if err := again.Restore(golden(t, "snapshot-acls", h.m.Snapshot())); err != nil || !again.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %+v (%v)", again.Image().ACLs, err)
	}
	h.must(Command{DeleteACLs: &DeleteACLs{[]ACL{a, c, aclOf("none", "User:z")}}})
	h.must(Command{DeleteACLs: &DeleteACLs{}})
	if got := h.m.Image().ACLs; !slices.Equal(got.All(), []ACL{b}) || len(got.ByPrincipal) != 1 {
		t.Errorf("%+v", got)
	}
	if h.must(Command{DeleteACLs: &DeleteACLs{[]ACL{b}}}).ACLs != nil {
		t.Error("none are left, and yet there are some")
	}
}

// Earlier builds do not know ACLs: they are no part of a cluster that such may be in.
func TestACLsNeedALevel(t *testing.T) {
	h := newHouseOfThisBuild(t, 1)
	for _, c := range []Command{{CreateACLs: &CreateACLs{[]ACL{aclOf("a", "User:x")}}}, {DeleteACLs: &DeleteACLs{}}} {
		if err := h.refused(c); !errors.Is(err, kerr.UnsupportedVersion) || !strings.Contains(err.Detail, "troupe.version=3") {
			t.Errorf("%v", err)
		}
	}
}

func TestACLsAreBounded(t *testing.T) {
	h := newExtendedHouse(t)
	if err := h.refused(Command{CreateACLs: &CreateACLs{[]ACL{aclOf("a", "User:x"), aclOf(strings.Repeat("n", MaxACLBytes), "User:x")}}}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	many := func(n, bytes int) []ACL {
		all := make([]ACL, n)
		for at := range all {
			all[at] = aclOf(fmt.Sprintf("%0*d", bytes, at), "User:x")
		}
		return all
	}
	all := many(MaxACLs, 8)
	h.must(Command{CreateACLs: &CreateACLs{all}})
	h.must(Command{CreateACLs: &CreateACLs{all[:2]}})
	if err := h.refused(Command{CreateACLs: &CreateACLs{[]ACL{aclOf("a", "User:x")}}}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	h.must(Command{DeleteACLs: &DeleteACLs{all}})
	large := many(maxTotalACLBytes/MaxACLBytes+10, MaxACLBytes-10)
	h.must(Command{CreateACLs: &CreateACLs{large[:2000]}})
	if err := h.refused(Command{CreateACLs: &CreateACLs{large[2000:]}}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
}

// Whatever is created and deleted, the ACLs are the set that a plain one is, and a reader's stay.
func TestRandomACLs(t *testing.T) {
	h := newExtendedHouse(t)
	some := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) ACL {
		return aclOf(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name"), rapid.SampledFrom([]string{"User:x", "User:y", "User:*"}).Draw(t, "principal"))
	}), 0, 5)
	rapid.Check(t, func(t *rapid.T) {
		model := map[ACL]bool{}
		h.m.image = h.m.image.cloneAt(h.index)
		h.m.image.ACLs = nil
		for range rapid.IntRange(1, 8).Draw(t, "commands") {
			before, said := h.m.Image(), h.m.Snapshot()
			acls, create := some.Draw(t, "acls"), rapid.Bool().Draw(t, "create")
			for _, acl := range acls {
				if delete(model, acl); create {
					model[acl] = true
				}
			}
			if create {
				h.must(Command{CreateACLs: &CreateACLs{acls}})
			} else {
				h.must(Command{DeleteACLs: &DeleteACLs{acls}})
			}
			if !bytes.Equal((&Machine{image: before}).Snapshot(), said) {
				t.Fatal("an image that readers hold has changed")
			}
			got := h.m.Image().ACLs
			if all := got.All(); len(all) != len(model) || got != nil && got.Count != len(model) || slices.ContainsFunc(all, func(a ACL) bool { return !model[a] }) {
				t.Fatalf("%+v, want %v", all, model)
			}
		}
	})
}
