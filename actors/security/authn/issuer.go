package authn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/filewatch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// How an issuer is asked for its keys: how long it may take, how soon again for a key that is not
// known, how soon when it did not answer, and how large the answer may be. For the first of these
// pauses whoever has a token of a new key may be kept out, and many clients never try again.
const (
	askTimeout  = 5 * time.Second
	askAgain    = time.Second
	retry       = 10 * time.Second
	largestKeys = 1 << 20
)

// keySet are an issuer's keys, fetched over the network: when they are old, and when a token names
// one that is not known. While the issuer is down those that are known go on to count.
type keySet struct {
	url   string
	every time.Duration
	now   func() time.Time
	keys  atomic.Pointer[jose.JSONWebKeySet]

	mu    sync.Mutex // held while the issuer is asked
	asked time.Time  // when it was last, and had answered
}

// keysURL is the setting that says where they are. It may have a password: see configdef.Shown.
const keysURL = "sasl.oauthbearer.jwks.endpoint.url"

// keys returns what finds the keys of an issuer, by the settings sasl.oauthbearer.jwks.*.
func (s *Security) keys(in listenerSettings, endpoint string) (func(kid string) []jose.JSONWebKey, error) {
	u, err := url.Parse(endpoint)
	if err != nil { // without the cause, which shows parts of it
		return nil, fmt.Errorf("%s = %q is no URL; signs in a password are written as %%2F and the like", keysURL, configdef.RedactURL(keysURL, endpoint))
	}
	switch u.Scheme {
	case "file":
		file, err := filewatch.New("the keys of the tokens' issuer", []string{u.Path}, func(contents [][]byte) (*jose.JSONWebKeySet, error) { return parseKeys(contents[0]) })
		if err != nil {
			return nil, err
		}
		s.looked = append(s.looked, file)
		return func(kid string) []jose.JSONWebKey { return of(file.Get(), kid) }, nil
	case "http", "https":
		every := in.millis("sasl.oauthbearer.jwks.endpoint.refresh.ms")
		k := &keySet{url: endpoint, every: max(every, retry), now: s.options.Now}
		s.tokens = append(s.tokens, k)
		return k.find, nil
	}
	return nil, fmt.Errorf("%s = %q: must begin with https, http or file", keysURL, configdef.RedactURL(keysURL, endpoint))
}

// find returns the keys with an id, and asks the issuer if there are none; it waits for that.
func (k *keySet) find(kid string) []jose.JSONWebKey {
	if known := of(k.keys.Load(), kid); len(known) > 0 {
		return known
	}
	_ = k.ask(context.Background(), askAgain) // what comes of it is seen by the keys; refresh logs
	return of(k.keys.Load(), kid)
}

// ask fetches the keys unless they were asked for within a time.
func (k *keySet) ask(ctx context.Context, within time.Duration) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.asked.IsZero() && k.now().Sub(k.asked) < within {
		return nil
	}
	set, err := k.fetch(ctx)
	k.asked = k.now() // who waited meanwhile takes what came, or an issuer that hangs holds up all
	if err == nil {
		k.keys.Store(set)
	}
	return err
}

// asking is the client that issuers are asked by.
var asking = &http.Client{Timeout: askTimeout}

func (k *keySet) fetch(ctx context.Context) (*jose.JSONWebKeySet, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.url, nil)
	if err != nil {
		return nil, err
	}
	answer, err := asking.Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		err = failed.Err // without the URL
	}
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, errors.New("it answered " + answer.Status)
	}
	text, err := io.ReadAll(io.LimitReader(answer.Body, largestKeys))
	if err != nil {
		return nil, err
	}
	return parseKeys(text)
}

// refresh asks the issuer again and again until ctx ends.
func (k *keySet) refresh(ctx context.Context, r actors.Runtime, log *slog.Logger) {
	for {
		err := k.ask(ctx, 0)
		next := k.every
		if err != nil && ctx.Err() == nil {
			log.Error("the keys of the tokens' issuer cannot be fetched: those that are known go on to count", "url", configdef.RedactURL(keysURL, k.url), "error", err)
			next = min(next, retry)
		}
		if r.Wait(next, ctx.Done()) == 0 {
			return
		}
	}
}
