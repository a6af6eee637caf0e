package startup

import (
	"fmt"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authn"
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
	open          []string
	hasAuthorizer bool
	isNew         bool // the directory had no store
	optedOut      bool // security.insecure
	// inferred is the protection of an unmarked directory that contains users or ACLs.
	inferred protection
}

// newProtection must be called before the store is created.
func (l Listeners) newProtection(s *authn.Security, o authn.Options) Protection {
	p := Protection{
		dir: o.DataDir, configured: unsecured, open: l.openListeners(s, o.Settings),
		hasAuthorizer: hasAuthorizer(o.Settings), isNew: IsNewDataDir(o.DataDir), optedOut: l.AllowInsecure,
		inferred: secured,
	}

	switch isSecured := l.isSecured(s, o.Settings); {
	case isSecured && len(p.open) == 0:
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

// isLocalRun reports whether the configuration has no security and only loopback listeners. Such a
// run, as for a repair, is no decision to open the directory.
func (p Protection) isLocalRun() bool { return p.configured == unsecured && len(p.open) == 0 }

// checkMarks returns an error if the configuration lowers the protection that the directory
// records, without the operator's consent. The warning can be empty.
func (p Protection) checkMarks() (warning string, err error) {
	switch {
	case p.exposes(readProtection(p.dir)):
		return "", p.errExposed("was secured")
	case authorizerMark.IsSet(p.dir):
		return p.checkAuthorizerLoss()
	}
	return "", nil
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

// Enforce completes Listeners.Check with the metadata that node has stored, and then records the
// configured protection. The warning can be empty. The caller must have opened the store, which
// locks the directory, and must not serve any request before Enforce succeeds.
func (p Protection) Enforce(
	node metadata.NodeID, storedImage func() (*metadata.Image, error),
) (warning string, err error) {
	err = p.CheckContents(func() (bool, error) {
		image, err := storedImage()
		return err == nil && (len(image.Credentials) > 0 || image.ACLs != nil), err
	})
	if err != nil {
		return "", err
	}

	warning, err = p.checkRegisteredAuthorizer(node, storedImage)
	if err != nil {
		return "", err
	}

	if err := p.record(); err != nil {
		return "", fmt.Errorf("record the protection of the data directory: %w", err)
	}
	return warning, nil
}

func (p Protection) record() error {
	isStoreInMemory := IsNewDataDir(p.dir)
	if p.isLocalRun() || isStoreInMemory {
		return nil
	}

	if readProtection(p.dir) != p.configured {
		if err := writeProtection(p.dir, p.configured); err != nil {
			return err
		}
	}
	return p.recordAuthorizer()
}

const optOutRemedy = "set security.insecure to true (TROUPE_SECURITY_INSECURE=true, or Config.Insecure in an " +
	"embedded broker)"

func (p Protection) errExposed(reason string) error {
	return fmt.Errorf("listeners: the data directory %s %s, but this configuration has neither authentication nor an "+
		"authorizer on externally reachable %s. To start the node, do one of the following:\n"+
		"  - Pass the node's usual configuration. Check that its file is mounted.\n"+
		"  - Allow unauthenticated access to all data: %s",
		p.dir, reason, strings.Join(p.open, " and "), optOutRemedy)
}
