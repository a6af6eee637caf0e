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

// Member is the node that a certificate is of. It stands in the certificate as a name of the kind
// URI: troupe://CLUSTER/node/3, or troupe://CLUSTER/node/* for one that all nodes of a cluster
// share.
type Member struct {
	Cluster string
	Node    metadata.NodeID // AnyNode in a certificate that is shared
}

// AnyNode stands for every node of a cluster.
const AnyNode metadata.NodeID = -1

// Is reports whether the certificate is good for a node of a cluster.
func (m Member) Is(cluster string, n metadata.NodeID) bool {
	return m.Cluster == cluster && (m.Node == n || m.Node == AnyNode)
}

// URI is the member's name as it stands in its certificate.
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

var errNoMember = errors.New("the certificate is of no node of a cluster: it has no name like URI:troupe://CLUSTER/node/3")

// MemberOf returns the node that a certificate is of.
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
			return Member{u.Host, AnyNode}, nil
		}
		id, err := strconv.ParseInt(node, 10, 32)
		if err != nil || id < 0 {
			return Member{}, fmt.Errorf("the certificate names %q, which is no node", u)
		}
		return Member{u.Host, metadata.NodeID(id)}, nil
	}
	return Member{}, errNoMember
}

// Verify tells why a certificate, with what came with it between it and its authority (DER), is not
// taken; nil if it is. What it says of its purpose does not matter: it is to say whose it is.
func Verify(leaf *x509.Certificate, between [][]byte, by *x509.CertPool) error {
	pool := x509.NewCertPool()
	for _, der := range between {
		if c, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(c)
		}
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: by, Intermediates: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err
}
