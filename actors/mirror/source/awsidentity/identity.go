//go:build cloud

package awsidentity

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
	saslaws "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/troupe-mq/troupe/actors/mirror/source"
)

func init() { source.AWSCredentials = new(chain).retrieve }

// expiryWindow is the remaining lifetime at which credentials are renewed. It exceeds the time by
// which a client reauthenticates before its session ends.
const expiryWindow = 5 * time.Minute

// chain loads the SDK's configuration on first use. The SDK caches and renews the credentials.
type chain struct{ loaded atomic.Pointer[aws.Config] }

func (c *chain) retrieve(ctx context.Context) (saslaws.Auth, error) {
	ctx, cancel := context.WithTimeout(ctx, source.RequestTimeout)
	defer cancel()

	if c.loaded.Load() == nil {
		loaded, err := config.LoadDefaultConfig(ctx, config.WithLogger(logging.Nop{}),
			config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = expiryWindow }))
		if err != nil {
			return saslaws.Auth{}, fmt.Errorf("load the AWS configuration: %w", err)
		}
		c.loaded.CompareAndSwap(nil, &loaded)
	}

	v, err := c.loaded.Load().Credentials.Retrieve(ctx)
	if err != nil {
		return saslaws.Auth{}, fmt.Errorf("obtain AWS credentials: %w", err)
	}
	return saslaws.Auth{AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken}, nil
}
