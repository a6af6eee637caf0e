package console

import (
	"html/template"
	"net/http"
	"strings"
)

// maxRelativeDepth exceeds the depth of every route. It bounds the number of parsed templates,
// because a "page not found" error can have any path.
const maxRelativeDepth = 8

// rootURL is the URL of Path as seen from one page, such as "../../".
//
// All links and redirects are relative, so the console works below any path prefix that a reverse
// proxy strips. That needs neither a setting nor a forwarding header, which a client could forge.
type rootURL string

// rootOf returns the root URL for the response to r.
func rootOf(r *http.Request) rootURL {
	// A browser does not treat an escaped slash as a separator.
	depth := strings.Count(strings.TrimPrefix(r.URL.EscapedPath(), Path), "/")

	switch {
	case depth == 0:
		return "./"
	case depth > maxRelativeDepth:
		return Path
	}
	return rootURL(strings.Repeat("../", depth))
}

// relative converts a URL that starts with Path. It returns other URLs unchanged.
func (root rootURL) relative(url string) string {
	if rest, ok := strings.CutPrefix(url, Path); ok {
		return string(root) + rest
	}
	return url
}

// templateFuncs returns the functions with which templates build links.
func (root rootURL) templateFuncs() template.FuncMap {
	return template.FuncMap{
		"root":     func() string { return string(root) },
		"relative": root.relative,
	}
}

// redirect responds with a redirect to a URL that starts with Path. http.Redirect would make the
// location absolute, which loses a proxy's prefix.
func redirect(w http.ResponseWriter, r *http.Request, url string, status int) {
	w.Header().Set("Location", rootOf(r).relative(url))
	w.WriteHeader(status)
}
