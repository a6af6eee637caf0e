package faultinject

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Handler has the faults set over HTTP, by POST: /slow?by=300ms, /disk?full=true,
// /drop?api=Produce&next=1&what=answer and /cut?from=2&from=3. Who may ask is for whoever serves it
// to say.
func (f *Faults) Handler() http.Handler {
	m := http.NewServeMux()
	for path, do := range map[string]func(*http.Request) error{"/slow": f.slowed, "/disk": f.filled, "/drop": f.dropped, "/cut": f.cut} {
		m.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			if err := do(r); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		})
	}
	return m
}

func (f *Faults) slowed(r *http.Request) error {
	by, err := time.ParseDuration(r.FormValue("by"))
	if err != nil || by < 0 {
		return fmt.Errorf("by is how much later answers are sent, such as 300ms, and not %q", r.FormValue("by"))
	}
	f.Slow(by)
	return nil
}

func (f *Faults) filled(r *http.Request) error {
	full, err := strconv.ParseBool(r.FormValue("full"))
	if err != nil {
		return fmt.Errorf("full is true or false, and not %q", r.FormValue("full"))
	}
	f.Fill(full)
	f.noticed(r.Context())
	return nil
}

func (f *Faults) dropped(r *http.Request) error {
	key, ok := keyOf(r.FormValue("api"))
	if !ok {
		return fmt.Errorf("api is one of Kafka's by its name, such as Produce, and not %q", r.FormValue("api"))
	}
	next, err := strconv.Atoi(r.FormValue("next"))
	if err != nil || next < 1 {
		return fmt.Errorf("next is how many are dropped, one at least, and not %q", r.FormValue("next"))
	}
	switch what := r.FormValue("what"); what {
	case "", "request":
		f.Dropped.Requests(key, next)
	case "answer":
		f.Dropped.Answers(key, next)
	default:
		return fmt.Errorf("what is dropped is the request or the answer, and not %q", what)
	}
	return nil
}

func (f *Faults) cut(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return err
	}
	peers, err := ParseNodes(r.Form["from"])
	if err == nil {
		f.CutFrom(peers...)
	}
	return err
}

// ParseNodes reads the ids of nodes.
func ParseNodes(all []string) (ids []metadata.NodeID, err error) {
	for _, text := range all {
		id, err := strconv.ParseUint(text, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("a node is named by its id, and not %q", text)
		}
		ids = append(ids, metadata.NodeID(id))
	}
	return ids, nil
}

// keyOf finds an API by its name.
func keyOf(name string) (int16, bool) {
	for key := range int16(kmsg.MaxKey + 1) {
		if strings.EqualFold(kmsg.NameForKey(key), name) {
			return key, true
		}
	}
	return 0, false
}
