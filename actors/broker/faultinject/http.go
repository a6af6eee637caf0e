package faultinject

import (
	"crypto/subtle"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Handler returns POST endpoints that set faults: /slow?by=300ms, /disk?full=true,
// /drop?api=Produce&next=1&what=response and /cut?from=2&from=3. /reset undoes the first three.
// The caller is responsible for authorization.
func (f *Faults) Handler() http.Handler {
	m := http.NewServeMux()
	for path, handle := range map[string]func(*http.Request) error{
		"/slow":  f.handleDelay,
		"/disk":  f.handleDiskFull,
		"/drop":  f.handleDrop,
		"/reset": f.handleReset,
		"/cut":   f.handleBlockPeers,
	} {
		m.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if err := handle(r); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		})
	}

	return RequireToken(f.Token, m)
}

// RequireToken rejects requests that lack the given bearer token. An empty token allows all requests.
func RequireToken(token string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, want := []byte(r.Header.Get("Authorization")), []byte("Bearer "+token)
		if token != "" && subtle.ConstantTimeCompare(got, want) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "fault injection requires the header 'Authorization: Bearer PASSWORD' with the "+
				"generated password of the user admin", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (f *Faults) handleReset(r *http.Request) error {
	f.SetResponseDelay(0)
	f.Drops.cancelAll()

	wasFull := f.diskFull.Swap(false)
	if wasFull {
		f.waitForDiskCheck(r.Context())
	}
	return nil
}

func (f *Faults) handleDelay(r *http.Request) error {
	delay, err := time.ParseDuration(r.FormValue("by"))
	if err != nil || delay < 0 {
		return fmt.Errorf("invalid delay %q: must be a non-negative duration such as 300ms", r.FormValue("by"))
	}

	f.SetResponseDelay(delay)
	return nil
}

func (f *Faults) handleDiskFull(r *http.Request) error {
	full, err := strconv.ParseBool(r.FormValue("full"))
	if err != nil {
		return fmt.Errorf("invalid parameter full=%q: must be true or false", r.FormValue("full"))
	}

	f.SetDiskFull(full)
	f.waitForDiskCheck(r.Context())
	return nil
}

func (f *Faults) handleDrop(r *http.Request) error {
	key, ok := apiKeyByName(r.FormValue("api"))
	if !ok {
		return fmt.Errorf("unknown Kafka API %q: use a name such as Produce", r.FormValue("api"))
	}
	next, err := strconv.Atoi(r.FormValue("next"))
	if err != nil || next < 1 {
		return fmt.Errorf("invalid drop count %q: must be at least 1", r.FormValue("next"))
	}

	switch target := r.FormValue("what"); target {
	case "", "request":
		f.Drops.DropRequests(key, next)
	case "response":
		f.Drops.DropResponses(key, next)
	default:
		return fmt.Errorf("invalid drop target %q: must be \"request\" or \"response\"", target)
	}
	return nil
}

func (f *Faults) handleBlockPeers(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return err
	}

	peers, err := ParseNodeIDs(r.Form["from"])
	if err == nil {
		f.SetBlockedPeers(peers...)
	}
	return err
}

// ParseNodeIDs parses decimal node IDs.
func ParseNodeIDs(all []string) (ids []metadata.NodeID, err error) {
	for _, text := range all {
		id, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("invalid node ID %q: must be a non-negative integer", text)
		}
		ids = append(ids, metadata.NodeID(id))
	}
	return ids, nil
}

// apiKeyByName returns the key of the named Kafka API, ignoring case.
func apiKeyByName(name string) (int16, bool) {
	for key := range int16(kmsg.MaxKey + 1) {
		if strings.EqualFold(kmsg.NameForKey(key), name) {
			return key, true
		}
	}
	return 0, false
}
