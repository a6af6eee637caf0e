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

// maxFormBytes is the maximum size of a submitted form.
const maxFormBytes = 4 << 20

// csrfToken returns the anti-CSRF token for the request's credentials. It depends on the whole
// Authorization header, so a page served for a wrong password cannot reveal the real user's token.
func (c *Console) csrfToken(r *http.Request) string {
	return hex.EncodeToString(c.computeHMAC("form", r.Header.Get("Authorization")))
}

// hasValidToken reports whether the submitted form contains the request's anti-CSRF token.
func (c *Console) hasValidToken(r *http.Request) bool {
	return hmac.Equal([]byte(r.PostFormValue("token")), []byte(c.csrfToken(r)))
}

// computeHMAC returns an HMAC of texts, keyed with this console instance's random secret.
func (c *Console) computeHMAC(texts ...string) []byte {
	hash := hmac.New(sha256.New, c.secret[:])
	fmt.Fprintf(hash, "%q", texts) // quoting makes the encoding unambiguous
	return hash.Sum(nil)
}

// formHandler returns a POST handler that checks the CSRF token, calls submit and redirects to the
// returned location. If submit fails, it renders the form again with the entered values. A form
// without submit changes nothing and displays its own result.
func (c *Console) formHandler(
	name string, form func(context.Context, *http.Request) (*pageData, error),
	submit func(context.Context, *http.Request) (location string, err error),
) http.HandlerFunc {
	var crossOrigin http.CrossOriginProtection
	return func(w http.ResponseWriter, r *http.Request) {
		if !c.bufferLargeForm(w, r) {
			return
		}

		// The timeout starts after the upload, which a slow link can make longer than it.
		ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTimeout)
		defer cancel()

		if err := r.ParseForm(); err != nil {
			c.renderError(w, r, badInput(err.Error()))
			return
		}

		if err := crossOrigin.Check(r); err != nil || !c.hasValidToken(r) {
			c.renderError(w, r, httpError{
				status: http.StatusForbidden,
				text:   "form was submitted from another site or loaded before the node restarted; reload the page",
			})
			return
		}

		if submit == nil {
			c.pageHandler(name, form)(w, r)
			return
		}

		location, submitErr := submit(ctx, r)
		if submitErr == nil {
			redirect(w, r, location, http.StatusSeeOther)
			return
		}

		// The failed operation may have exhausted the timeout.
		ctx, cancel = context.WithTimeout(r.Context(), c.options.PageTimeout)
		defer cancel()
		v, err := form(ctx, r)
		if err != nil {
			c.renderError(w, r, err)
			return
		}
		v.addWarning("operation failed", submitErr)
		c.renderPage(w, r, httpStatusOf(submitErr), name, v)
	}
}

// maxFormPairs is the maximum number of name-value lines in a form field.
const maxFormPairs = 200

// parsePairs parses one name-value pair per line. field names the input in errors.
func parsePairs(field, text, separator string) (pairs [][2]string, err error) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}

		name, value, ok := strings.Cut(line, separator)
		name = strings.TrimSpace(name)
		if !ok || name == "" {
			return nil, badInput(field + " must be lines of the form name" + separator + "value: " +
				strconv.Quote(line) + " is invalid")
		}
		if len(pairs) == maxFormPairs {
			return nil, badInput(fmt.Sprintf("form exceeds the maximum of %d %s", maxFormPairs, field))
		}

		pairs = append(pairs, [2]string{name, strings.TrimSpace(value)})
	}
	return pairs, nil
}
