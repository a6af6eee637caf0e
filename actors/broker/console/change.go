package console

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// mostPosted is how large a form may be.
const mostPosted = 4 << 20

// token is what forms bear that the console has made for whoever sent a request: no other site can
// read it. It is another one for who guesses the password, as also a refusal shows it.
func (c *Console) token(r *http.Request) string {
	return hex.EncodeToString(c.sign("form", r.Header.Get("Authorization")))
}

// sign is something that only this console can make of some texts, in this run.
func (c *Console) sign(texts ...string) []byte {
	hash := hmac.New(sha256.New, c.secret[:])
	fmt.Fprintf(hash, "%q", texts) // quoted, so that no other texts are written alike
	return hash.Sum(nil)
}

// change does what a form says and leads to where it shows. If that fails the form is shown again,
// with what was filled in.
func (c *Console) change(name string, form func(context.Context, *http.Request) (*view, error), do func(context.Context, *http.Request) (to string, err error)) http.HandlerFunc {
	var others http.CrossOriginProtection
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTime)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, mostPosted)
		if err := r.ParseForm(); err != nil {
			c.fail(w, r, badInput(err.Error()))
			return
		}
		if err := others.Check(r); err != nil || !hmac.Equal([]byte(r.PostFormValue("token")), []byte(c.token(r))) {
			c.fail(w, r, refusal{http.StatusForbidden, "this form is not from here, or from before this node was started: load the page again"})
			return
		}
		to, failed := do(ctx, r)
		if failed == nil {
			http.Redirect(w, r, to, http.StatusSeeOther)
			return
		}
		// what failed may have taken all of the time
		ctx, cancel = context.WithTimeout(r.Context(), c.options.PageTime)
		defer cancel()
		v, err := form(ctx, r)
		if err != nil {
			c.fail(w, r, err)
			return
		}
		v.note("it was not done", failed)
		c.render(w, r, statusOf(failed), name, v)
	}
}

// mostPairs is how many lines of names and values a form may have.
const mostPairs = 200

// pairsOf reads lines of names and values.
func pairsOf(what, text, between string) (all [][2]string, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, ok := strings.Cut(line, between)
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, badInput(what + " are lines of name" + between + "value: " + strconv.Quote(line) + " is none")
		}
		if len(all) == mostPairs {
			return nil, badInput(fmt.Sprintf("there are more than %d %s", mostPairs, what))
		}
		all = append(all, [2]string{name, strings.TrimSpace(value)})
	}
	return all, nil
}
