package startup

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// authorizerMark records that the node enforces ACLs. It is separate from protectionMarks, so that
// a build that does not know it still finds the directory's protection (ADR 23).
const authorizerMark Mark = "AUTHORIZER"

// checkAuthorizerLoss decides whether a node that had an authorizer may start with this
// configuration. The warning is empty if the node still has one.
func (p Protection) checkAuthorizerLoss() (warning string, err error) {
	if p.hasAuthorizer || p.isNew {
		return "", nil
	}

	problem := fmt.Sprintf("the data directory %s had an authorizer, but this configuration lacks %s",
		p.dir, configdef.AuthorizerClass)
	if p.optedOut || p.isLocalRun() {
		return problem + ": the ACLs are enforced only while another member has the setting", nil
	}
	return "", fmt.Errorf("%s, so every client could read and delete all data. To start the node, do one of the "+
		"following:\n"+
		"  - Pass the node's usual configuration. Check that its file is mounted.\n"+
		"  - Stop enforcing the ACLs: %s for one start", problem, optOutRemedy)
}

// checkRegisteredAuthorizer applies checkAuthorizerLoss to a directory that has no authorizerMark,
// although the node has registered an authorizer. Salvage and earlier builds write no such mark.
func (p Protection) checkRegisteredAuthorizer(
	node metadata.NodeID, storedImage func() (*metadata.Image, error),
) (warning string, err error) {
	recorded := readProtection(p.dir)
	mayLackMark := (recorded == secured || recorded == unrecorded) && !authorizerMark.IsSet(p.dir)
	if !mayLackMark || p.hasAuthorizer || p.isNew {
		return "", nil
	}

	// A node with unreadable metadata must start, because its peers repair it. It then enforces the
	// ACLs if a member has an authorizer.
	image, _ := storedImage()
	if image == nil || image.Nodes[node] == nil || image.Nodes[node].Settings[configdef.AuthorizerClass] == "" {
		return "", nil
	}

	// A local run replaces the registration, but must not end the protection.
	if err := authorizerMark.Set(p.dir); err != nil {
		return "", fmt.Errorf("record the authorizer of the data directory: %w", err)
	}
	return p.checkAuthorizerLoss()
}

// recordAuthorizer sets or clears authorizerMark according to the configuration.
func (p Protection) recordAuthorizer() error {
	switch {
	case !p.hasAuthorizer:
		return authorizerMark.Clear(p.dir)
	case authorizerMark.IsSet(p.dir):
		return nil
	}
	return authorizerMark.Set(p.dir)
}
