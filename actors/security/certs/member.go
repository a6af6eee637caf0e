package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Member is the node identity in a certificate's URI subject alternative name:
// troupe://CLUSTER/node/3, or troupe://CLUSTER/node/* for a certificate shared by all nodes.
type Member struct {
	Cluster string
	Node    metadata.NodeID // AnyNode for a shared certificate
}

// AnyNode matches every node of a cluster. A shared certificate therefore authenticates only
// membership, and its holder can claim any node ID.
const AnyNode metadata.NodeID = -1

// Matches reports whether m identifies node n of cluster.
func (m Member) Matches(cluster string, n metadata.NodeID) bool {
	return m.Cluster == cluster && (m.Node == n || m.Node == AnyNode)
}

// URI returns m as a subject alternative name.
func (m Member) URI() *url.URL {
	node := "*"
	if m.Node != AnyNode {
		node = strconv.Itoa(int(m.Node))
	}
	return &url.URL{Scheme: scheme, Host: m.Cluster, Path: nodePath + node}
}

const (
	scheme   = "troupe"
	nodePath = "/node/"
)

var errNoMember = errors.New("certificate has no node identity: expected a subject alternative name like " +
	"URI:troupe://CLUSTER/node/3")

// MemberOf extracts the node identity from a certificate.
func MemberOf(c *x509.Certificate) (Member, error) {
	for _, u := range c.URIs {
		if u.Scheme != scheme {
			continue
		}
		node, ok := strings.CutPrefix(u.Path, nodePath)
		if !ok {
			continue
		}

		if node == "*" {
			return Member{Cluster: u.Host, Node: AnyNode}, nil
		}
		id, err := strconv.ParseInt(node, 10, 32)
		if err != nil || id < 0 {
			return Member{}, fmt.Errorf("invalid node ID in certificate URI %q", u)
		}
		return Member{Cluster: u.Host, Node: metadata.NodeID(id)}, nil
	}
	return Member{}, errNoMember
}

// Verify checks that leaf chains to roots through the DER-encoded intermediates. It ignores
// extended key usage, because the certificate serves only as proof of identity.
func Verify(leaf *x509.Certificate, intermediates [][]byte, roots *x509.CertPool) error {
	pool := x509.NewCertPool()
	for _, der := range intermediates {
		if c, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(c)
		}
	}

	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: pool,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err
}
