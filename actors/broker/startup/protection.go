package startup

import (
	"fmt"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// protection is the degree to which a configuration restricts access to a data directory. The
// directory records it, so that a missing configuration file cannot lower it (ADR 23).
type protection int

const (
	unrecorded    protection = iota // the directory has no mark
	unsecured                       // neither authentication nor an authorizer
	partlySecured                   // authentication beside an open listener
	secured                         // authentication or an authorizer, and no open listener
)

// protectionMarks holds the mark of each recorded protection.
var protectionMarks = [...]Mark{unsecured: "UNSECURED", partlySecured: "PARTLY-SECURED", secured: "SECURED"}

// readProtection returns the protection that dir records. A crash can leave two marks, of which the
// higher one applies.
func readProtection(dir string) protection {
	for p := secured; p > unrecorded; p-- {
		if protectionMarks[p].IsSet(dir) {
			return p
		}
	}
	return unrecorded
}

func writeProtection(dir string, p protection) error {
	if err := protectionMarks[p].Set(dir); err != nil {
		return err
	}

	for other := unsecured; other <= secured; other++ {
		if other == p {
			continue
		}
		if err := protectionMarks[other].Clear(dir); err != nil {
			return err
		}
	}
	return nil
}

// Protection compares a node's configuration with the protection that its data directory had.
type Protection struct {
	dir        string
	configured protection
	// open lists the externally reachable listeners with neither authentication nor an authorizer.
	open     []string
	isNew    bool // the directory had no store
	optedOut bool // security.insecure
	// inferred is the protection of an unmarked directory that contains users or ACLs.
	inferred protection
}

// newProtection must be called before the store is created. open is described in Protection.
func (l Listeners) newProtection(dir string, isSecured bool, open []string) Protection {
	p := Protection{
		dir: dir, configured: unsecured, open: open, isNew: IsNewDataDir(dir), optedOut: l.AllowInsecure,
		inferred: secured,
	}

	switch {
	case isSecured && len(open) == 0:
		p.configured = secured
	case isSecured:
		p.configured = partlySecured
	}

	// A Kafka container needs no opt-out for a private listener beside a secured listener.
	if l.WarnOnly {
		p.inferred = partlySecured
	}
	return p
}

// exposes reports whether the configuration would open data that had the given protection, without
// the operator's consent.
func (p Protection) exposes(before protection) bool {
	return len(p.open) > 0 && p.configured < before && !p.isNew && !p.optedOut
}

// checkMarks returns an error if the configuration exposes a directory that is marked as secured.
func (p Protection) checkMarks() error {
	if p.exposes(readProtection(p.dir)) {
		return p.errExposed("was secured")
	}
	return nil
}

// dependsOnContents reports whether only the users and ACLs in the store show if the node may
// start.
func (p Protection) dependsOnContents() bool {
	return readProtection(p.dir) == unrecorded && p.exposes(p.inferred)
}

// CheckContents completes Listeners.Check for a directory without a mark. It calls hasUsersOrACLs
// only if the result matters.
func (p Protection) CheckContents(hasUsersOrACLs func() (bool, error)) error {
	if !p.dependsOnContents() {
		return nil
	}

	found, err := hasUsersOrACLs()
	switch {
	case err != nil:
		return p.errExposed(fmt.Sprintf("may contain users or ACLs (%v)", err))
	case found:
		return p.errExposed("contains users or ACLs")
	}
	return nil
}

// Enforce applies CheckContents to the stored metadata, and then records the configured protection.
// The caller must have opened the store, which locks the directory, and must not serve any request
// before Enforce returns nil.
func (p Protection) Enforce(storedImage func() (*metadata.Image, error)) error {
	err := p.CheckContents(func() (bool, error) {
		image, err := storedImage()
		return err == nil && (len(image.Credentials) > 0 || image.ACLs != nil), err
	})
	if err != nil {
		return err
	}

	// A run with only loopback listeners, as for a repair, is no decision to open the directory.
	isLocalRun := p.configured == unsecured && len(p.open) == 0
	isStoreInMemory := IsNewDataDir(p.dir)
	if isLocalRun || isStoreInMemory || readProtection(p.dir) == p.configured {
		return nil
	}

	if err := writeProtection(p.dir, p.configured); err != nil {
		return fmt.Errorf("record the protection of the data directory: %w", err)
	}
	return nil
}

func (p Protection) errExposed(reason string) error {
	return fmt.Errorf("listeners: the data directory %s %s, but this configuration has neither authentication nor an "+
		"authorizer on externally reachable %s. To start the node, do one of the following:\n"+
		"  - Pass the node's usual configuration. Check that its file is mounted.\n"+
		"  - Allow unauthenticated access to all data: set security.insecure to true (TROUPE_SECURITY_INSECURE=true, "+
		"or Config.Insecure in an embedded broker)",
		p.dir, reason, strings.Join(p.open, " and "))
}
