package authn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/httpretry"
	"github.com/troupe-mq/troupe/protocol/jaas"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// Limits for fetching an issuer's JWKS. minJWKSFetchInterval applies to fetches triggered by an
// unknown key ID. It is short because tokens with a new key can be rejected during it, and many
// clients never retry.
const (
	jwksFetchTimeout     = 5 * time.Second
	minJWKSFetchInterval = time.Second
	jwksRetryInterval    = 10 * time.Second
	maxJWKSRetryAfter    = time.Minute
	maxJWKSBytes         = 1 << 20
)

// errKeysUnavailable omits the cause, because it reaches unauthenticated clients.
var errKeysUnavailable = fmt.Errorf("%w: the OAuth signing keys are unavailable", sasl.ErrUnavailable)

// keyLookup returns the signing keys with an ID, or errKeysUnavailable if it cannot determine
// whether any exist.
type keyLookup func(kid string) ([]jose.JSONWebKey, error)

// keySet caches an issuer's JWKS. It refreshes periodically and on an unknown key ID. Cached keys
// stay valid while the issuer is unavailable.
type keySet struct {
	url             string
	trust           *certs.Source            // nil selects the system CAs
	token           *filewatch.Value[string] // bearer token for the endpoint; may be nil
	refreshInterval time.Duration
	now             func() time.Time
	keys            atomic.Pointer[jose.JSONWebKeySet]
	fetched         chan struct{} // closed once keys is set

	mu        sync.Mutex // held during a fetch
	lastFetch time.Time  // completion time of the last fetch, successful or not
	lastErr   error      // result of the last fetch
	retryAt   time.Time  // end of the pause that the endpoint has requested
}

// jwksURLSetting names the JWKS endpoint setting. Its value can contain a password; see
// configdef.RedactURL.
const jwksURLSetting = "sasl.oauthbearer.jwks.endpoint.url"

// newKeyLookup returns a function that finds signing keys by ID, configured by
// sasl.oauthbearer.jwks.*.
func (l *Listener) newKeyLookup(in listenerSettings, endpoint string) (keyLookup, error) {
	s := l.security
	u, err := url.Parse(endpoint)
	if err != nil { // omit err, which quotes parts of the URL
		return nil, fmt.Errorf(
			"%s = %q is not a valid URL; percent-encode special characters in a password, for example %%2F",
			jwksURLSetting, configdef.RedactURL(jwksURLSetting, endpoint))
	}

	switch u.Scheme {
	case "file":
		file, err := filewatch.New("OAuth JWKS file", []string{u.Path},
			func(contents [][]byte) (*jose.JSONWebKeySet, error) {
				text, err := textfile.Decode(u.Path, contents[0])
				if err != nil {
					return nil, err
				}
				return parseKeys(text)
			})
		if err != nil {
			return nil, err
		}
		s.watched = append(s.watched, file)
		return func(kid string) ([]jose.JSONWebKey, error) { return keysByID(file.Get(), kid), nil }, nil
	case "http", "https":
		interval := in.millis("sasl.oauthbearer.jwks.endpoint.refresh.ms")
		k := &keySet{
			url:             endpoint,
			refreshInterval: max(interval, jwksRetryInterval),
			now:             s.options.Now,
			fetched:         make(chan struct{}),
		}
		if k.trust, err = s.openJWKSTrustStore(in); err != nil {
			return nil, err
		}
		if k.token, err = s.openJWKSToken(in, u); err != nil {
			return nil, err
		}
		s.keySets = append(s.keySets, k)
		l.keySet = k
		return k.find, nil
	}

	return nil, fmt.Errorf("%s = %q: must begin with https, http or file",
		jwksURLSetting, configdef.RedactURL(jwksURLSetting, endpoint))
}

// find implements keyLookup. It blocks on a fetch if no key is cached.
func (k *keySet) find(kid string) ([]jose.JSONWebKey, error) {
	if known := keysByID(k.keys.Load(), kid); len(known) > 0 {
		return known, nil
	}

	// The issuer may have added a key since the last fetch.
	if err := k.fetchIfStale(context.Background(), minJWKSFetchInterval); err != nil {
		return nil, errKeysUnavailable // refresh logs fetch errors
	}
	return keysByID(k.keys.Load(), kid), nil
}

// fetchIfStale fetches the keys unless the last fetch ended less than maxAge ago, or the endpoint
// has requested a pause. It returns the result of the last fetch.
func (k *keySet) fetchIfStale(ctx context.Context, maxAge time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	isRecent := !k.lastFetch.IsZero() && k.now().Sub(k.lastFetch) < maxAge
	if isRecent || k.now().Before(k.retryAt) {
		return k.lastErr
	}

	set, err := k.fetchLocked(ctx)
	k.lastFetch = k.now() // waiters reuse this result, so a hanging issuer delays them only once
	k.lastErr = err
	if err == nil && k.keys.Swap(set) == nil {
		close(k.fetched)
	}
	return err
}

// lacksKeys reports whether the listener has no keys from its issuer, even after a fetch.
func (l *Listener) lacksKeys() bool {
	k := l.keySet
	return k != nil && k.keys.Load() == nil && k.fetchIfStale(context.Background(), minJWKSFetchInterval) != nil
}

// PendingKeys returns nil unless the listener enables only OAUTHBEARER and cannot fetch its first
// keys. It then returns a channel that is closed when they arrive. l may be nil.
func (l *Listener) PendingKeys() <-chan struct{} {
	if l == nil || len(l.mechanisms) > 1 || !l.lacksKeys() {
		return nil
	}
	return l.keySet.fetched
}

// checkKeys returns an error until the keys of every issuer have been fetched. A later outage is
// not an error, because it affects all nodes equally, and the cached keys remain valid.
func (s *Security) checkKeys() error {
	for _, k := range s.keySets {
		if k.keys.Load() == nil {
			return errors.New("no OAuth signing keys have been fetched yet; the node's log has the cause")
		}
	}
	return nil
}

// openJWKSToken loads the token file in the login module's options, or returns nil if it has none.
func (s *Security) openJWKSToken(in listenerSettings, endpoint *url.URL) (*filewatch.Value[string], error) {
	modules, err := jaas.Parse(in.jaasConfig())
	for _, m := range modules {
		path := m.Options[jaas.JWKSTokenOption]
		if !m.Is(jaas.OAuthBearer) || path == "" {
			continue
		}
		if endpoint.Scheme != "https" {
			return nil, fmt.Errorf("%s requires an https URL in %s", jaas.JWKSTokenOption, jwksURLSetting)
		}

		file, err := filewatch.New("the token for the JWKS endpoint", []string{path},
			func(contents [][]byte) (*string, error) {
				text, err := textfile.Decode(path, contents[0])
				return new(strings.TrimSpace(string(text))), err
			})
		s.watched = append(s.watched, file)
		return file, err
	}
	return nil, err
}

// openJWKSTrustStore loads the trust store in the login module's options, or returns nil if it has
// none.
func (s *Security) openJWKSTrustStore(in listenerSettings) (*certs.Source, error) {
	modules, err := jaas.Parse(in.jaasConfig())
	for _, m := range modules {
		store := trustStore(func(name string) string { return m.Options[name] })
		if m.Is(jaas.OAuthBearer) && store.Location+store.Text != "" {
			source, err := certs.Open("the CAs of the JWKS endpoint", certs.Stores{Trust: store})
			s.watched = append(s.watched, source)
			return source, err
		}
	}
	return nil, err
}

// client returns an HTTP client that trusts the current CAs.
func (k *keySet) client() *http.Client {
	c := &http.Client{Timeout: jwksFetchTimeout}
	if k.token != nil { // A redirect could expose the token.
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	if k.trust != nil {
		c.Transport = &http.Transport{
			Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSHandshakeTimeout: jwksFetchTimeout,
			TLSClientConfig: &tls.Config{RootCAs: k.trust.Get().Authorities},
		}
	}
	return c
}

// fetchLocked requests the keys, and records a requested pause. The caller must hold k.mu.
func (k *keySet) fetchLocked(ctx context.Context) (*jose.JSONWebKeySet, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, err
	}
	if k.token != nil {
		r.Header.Set("Authorization", "Bearer "+*k.token.Get())
	}

	response, err := k.client().Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err // Omit the URL, which can contain a password.
	}
	if err != nil {
		return nil, err
	}

	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		k.retryAt = k.now().Add(min(httpretry.After(response.Header), maxJWKSRetryAfter))
		return nil, errors.New("JWKS endpoint returned " + response.Status)
	}

	text, err := io.ReadAll(io.LimitReader(response.Body, maxJWKSBytes))
	if err != nil {
		return nil, err
	}
	return parseKeys(text)
}

// refresh fetches the keys periodically until ctx is canceled.
func (k *keySet) refresh(ctx context.Context, r actors.Runtime, log *slog.Logger) {
	endpoint := configdef.RedactURL(jwksURLSetting, k.url)
	for retries := 0; ; retries++ {
		next := k.refreshInterval
		switch err := k.fetchIfStale(ctx, 0); {
		case err == nil || ctx.Err() != nil:
		case k.keys.Load() == nil:
			log.Error("failed to fetch OAuth signing keys; the node is not ready without them",
				"url", endpoint, "error", err)
			next = backoff.Delay(retries, minJWKSFetchInterval, jwksRetryInterval)
		default:
			log.Error("failed to fetch OAuth signing keys; continuing with cached keys", "url", endpoint, "error", err)
			next = jwksRetryInterval
		}

		if r.Wait(next, ctx.Done()) == 0 {
			return
		}
	}
}
