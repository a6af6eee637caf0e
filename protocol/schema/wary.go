package schema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// MostValues is how many values an answer of so many bytes at most may have. Its length alone does
// not bound what it costs: a rule of two bytes takes 160 once it is decoded.
func MostValues(answerBytes int64) int64 { return answerBytes / 16 }

// wary looks at answers before anybody decodes them: none is too large, and no refusal repeats the
// login.
type wary struct {
	http.RoundTripper
	bytes int64
}

// RoundTrip implements http.RoundTripper.
func (w wary) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := w.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, answer.Body, w.bytes))
	switch {
	case err != nil:
		return nil, err
	case answer.StatusCode >= http.StatusMultipleChoices:
		body = discreet(r, answer.StatusCode, body)
	case commas(body) >= MostValues(w.bytes):
		return nil, &http.MaxBytesError{Limit: w.bytes}
	}
	answer.Body, answer.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return answer, nil
}

// commas counts those between the values of a text in JSON.
func commas(text []byte) (n int64) {
	for i, quoted := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			n++
		}
	}
	return n
}

// discreet is a refusal without the secrets of its request. Of a page that is no registry's
// nothing is left: there is no telling how it spells them.
func discreet(r *http.Request, status int, body []byte) []byte {
	var said struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	_ = json.Unmarshal(body, &said) // what is no JSON says nothing
	_, sent, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	name, password, _ := r.BasicAuth()
	var pairs []string
	for _, secret := range []string{sent, cmp.Or(password, name)} { // a name alone is a key
		if secret != "" {
			pairs = append(pairs, secret, "***", url.QueryEscape(secret), "***")
		}
	}
	said.Message = cmp.Or(strings.NewReplacer(pairs...).Replace(said.Message), http.StatusText(status))
	body, _ = json.Marshal(said) // a number and a text
	return body
}
