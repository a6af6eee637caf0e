package source

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Broker settings that define the Permissions of a node.
const (
	TokenURLsSetting = "mirror.oauth.allowed.urls"
	AWSHostsSetting  = "mirror.aws.allowed.hosts"
)

// Permissions limits how connection settings can use the network access and the cloud identity of
// this process. The zero value permits neither.
type Permissions struct {
	// Unrestricted is for settings that come from the owner of the process, as in the CLI.
	Unrestricted bool
	// TokenURLs lists the OAuth endpoints from which tokens can be requested.
	TokenURLs []string
	// AWSHosts lists glob patterns for the brokers to which the process presents its AWS identity.
	AWSHosts []string
}

// AWSCredentials returns the current credentials of this process. Package awsidentity sets it during
// initialization. It is nil in a program without the AWS SDK.
var AWSCredentials func(context.Context) (aws.Auth, error)

// Mechanism returns the SASL mechanism that s specifies. It does not block, and its errors contain
// no credentials.
func Mechanism(s metadata.MirrorSource, p Permissions) (sasl.Mechanism, error) {
	auth := scram.Auth{User: s.User, Pass: s.Password, IsToken: s.TokenAuth}
	if s.TokenURL != "" && s.Mechanism != "OAUTHBEARER" {
		return nil, errors.New("a token endpoint requires the SASL mechanism OAUTHBEARER")
	}

	switch s.Mechanism {
	case "PLAIN":
		return plain.Auth{User: s.User, Pass: s.Password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return auth.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return auth.AsSha512Mechanism(), nil
	case "OAUTHBEARER":
		return oauthMechanism(s, p)
	case "AWS_MSK_IAM":
		return awsMechanism(s, p)
	}
	return nil, errors.New("sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM")
}

func awsMechanism(s metadata.MirrorSource, p Permissions) (sasl.Mechanism, error) {
	switch {
	case !s.TLS: // A signature can be replayed for 15 minutes.
		return nil, errors.New("AWS_MSK_IAM requires TLS: set security.protocol=SASL_SSL")
	case (s.User == "") != (s.Password == ""):
		return nil, errors.New("AWS_MSK_IAM requires both an access key ID and a secret access key, or neither")
	case s.User != "":
		return aws.Auth{AccessKey: s.User, SecretKey: s.Password}.AsManagedStreamingIAMMechanism(), nil
	case AWSCredentials == nil:
		return nil, errors.New("this program was built without the AWS SDK: use a release binary, or specify an " +
			"access key with sasl.username and sasl.password")
	case p.Unrestricted:
		return aws.ManagedStreamingIAM(AWSCredentials), nil
	case s.SkipVerify || s.CA != "":
		return nil, errors.New("a node presents its AWS identity only to brokers that the system CAs verify: " +
			"remove ssl.ca.location and enable.ssl.certificate.verification, or specify an access key")
	}

	m := hostLimitedMechanism{Mechanism: aws.ManagedStreamingIAM(AWSCredentials), patterns: p.AWSHosts}
	for _, address := range s.Brokers {
		if err := m.checkHost(address); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// hostLimitedMechanism checks the host of every connection, because a source can advertise any
// address.
type hostLimitedMechanism struct {
	sasl.Mechanism
	patterns []string
}

func (h hostLimitedMechanism) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	if err := h.checkHost(address); err != nil {
		return nil, nil, err
	}
	return h.Mechanism.Authenticate(ctx, address)
}

func (h hostLimitedMechanism) checkHost(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address // A bootstrap address can omit the port.
	}

	matchesHost := func(pattern string) bool {
		ok, _ := path.Match(strings.ToLower(pattern), strings.ToLower(host))
		return ok
	}
	if !slices.ContainsFunc(h.patterns, matchesHost) {
		return fmt.Errorf("this node may not present its AWS identity to %.255q: add the host to %s on every "+
			"node, or specify an access key", host, AWSHostsSetting)
	}
	return nil
}
