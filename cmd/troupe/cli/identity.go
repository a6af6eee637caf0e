package cli

import "strings"

// Principal returns the name of the user as which the cluster authorizes the tool. It returns "" if
// the cluster derives the name from a certificate or a token.
func (t *Tool) Principal() string {
	s, err := t.resolveSettings()
	switch {
	case err != nil, strings.EqualFold(s["sasl.tokenauth"], "true"):
		return ""
	case !s.usesSASL():
		return IfElse(s.usesTLS() && s["ssl.certificate.location"] != "", "", "ANONYMOUS")
	case s.mechanism() == "PLAIN", strings.HasPrefix(s.mechanism(), "SCRAM-"):
		return s["sasl.username"]
	}
	return ""
}
