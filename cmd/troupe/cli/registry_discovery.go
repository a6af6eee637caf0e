package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// discoverRegistry returns the options for the cluster's built-in registry, or ErrNoRegistry.
func (t *Tool) discoverRegistry(ctx context.Context) (*schema.Options, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()

	client, err := t.Dial(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the schema registry (for an external registry, use --registry URL): %w", err)
	}
	defer client.Close()
	return t.advertisedRegistry(ctx, client)
}

// advertisedRegistry is like discoverRegistry for an existing connection.
func (t *Tool) advertisedRegistry(ctx context.Context, client kmsg.Requestor) (*schema.Options, error) {
	s, err := t.resolveSettings()
	if err != nil {
		return nil, err
	}

	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	request.UnknownTags.Set(clusterinfo.DiagnosisTag, nil)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, Failure{Err: fmt.Errorf("find the schema registry: %w", err)}
	}

	var advertised []string
	for _, b := range response.Brokers {
		value, _ := clusterinfo.FindDiagnosisTag(&b.UnknownTags)
		advertised = append(advertised, string(value))
	}
	urls, trusted := s.selectRegistryURLs(advertised)
	if len(urls) == 0 {
		return nil, ErrNoRegistry
	}

	o, err := s.registryOptions(urls[0], t.Version)
	if err != nil {
		return nil, err
	}
	if !trusted {
		o.Login, o.Token = "", ""
	} else if o.Login+o.Token == "" {
		if o.Login, o.Token, err = s.httpCredentials(ctx); err != nil {
			return nil, err
		}
	}

	first := firstResponsiveRegistry(ctx, *o, urls)
	o.URL, o.Fallbacks = urls[first], slices.Concat(urls[:first], urls[first+1:])
	return o, nil
}

// selectRegistryURLs returns the usable advertised URLs, and whether they may receive credentials.
// That requires TLS or loopback both for the URL and for the Kafka connection that reported it.
func (s settings) selectRegistryURLs(advertised []string) (urls []string, trusted bool) {
	isRemote := func(address string) bool { return !isLoopback(address) }
	local := !slices.ContainsFunc(splitAddresses(s["bootstrap.servers"]), isRemote)
	isKafkaSecure := local || s.usesTLS()

	var secure []string
	for _, address := range advertised {
		switch u, err := url.Parse(address); {
		case err != nil || u.Host == "": // The broker advertises no usable URL.
		case isLoopback(u.Host) && !local: // On this machine, the address belongs to a different server.
		case isLoopback(u.Host) || (u.Scheme == "https" && isKafkaSecure):
			secure = append(secure, u.String())
		default:
			urls = append(urls, u.String())
		}
	}

	if len(secure) > 0 {
		return secure, true
	}
	return urls, false
}

// isLoopback reports whether a host with an optional port is a loopback address.
func isLoopback(address string) bool {
	host := (&url.URL{Host: address}).Hostname()
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// httpCredentials converts the SASL settings to name:password or to a bearer token.
func (s settings) httpCredentials(ctx context.Context) (login, token string, err error) {
	if !s.usesSASL() || s.mechanism() == "AWS_MSK_IAM" {
		return "", "", nil
	}

	if s.mechanism() != "OAUTHBEARER" {
		password, err := s.secret("sasl.password")
		return s["sasl.username"] + ":" + password, "", err
	}

	mechanism, err := s.saslMechanism()
	if err != nil {
		return "", "", err
	}
	_, message, err := mechanism.Authenticate(ctx, "") // The first message contains the token (RFC 7628).
	_, token, _ = strings.Cut(string(message), "\x01auth=Bearer ")
	token, _, _ = strings.Cut(token, "\x01")
	return "", token, err
}

// firstResponsiveRegistry returns the index of the URL that responds first, or 0 if all fail.
func firstResponsiveRegistry(ctx context.Context, o schema.Options, urls []string) int {
	if len(slices.Compact(slices.Clone(urls))) == 1 { // All nodes can advertise one load balancer.
		return 0
	}

	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()

	results := make(chan int, len(urls))
	for i := range urls {
		go func() {
			if isRegistryServing(ctx, o, urls[i]) {
				results <- i
			} else {
				results <- -1
			}
		}()
	}

	for range urls {
		if i := <-results; i >= 0 {
			return i
		}
	}
	return 0
}

func isRegistryServing(ctx context.Context, o schema.Options, address string) bool {
	const maxResponseBytes = 64 << 10
	o.URL = address
	o.TLS = o.TLS.Clone() // The transport modifies its configuration.
	client, err := schema.NewClient(o, maxResponseBytes)
	if err != nil {
		return false
	}
	defer client.Close()

	_, err = client.SupportedTypes(ctx)
	resp, responded := errors.AsType[*sr.ResponseError](err)
	return err == nil || (responded && resp.StatusCode < http.StatusInternalServerError)
}
