package jaas

import "fmt"

// SplitFile returns the sections of a JAAS file by name. Each has the syntax that Parse accepts.
func SplitFile(text string) (map[string]string, error) {
	s := scanner{rest: text, braces: "{}"}
	sections := map[string]string{}
	for name := s.next(); name.kind != tokenEOF; name = s.next() {
		body, ok := s.readSection()
		if !ok || name.kind != tokenWord {
			return nil, fmt.Errorf("section %d must have the form Name { modules };", len(sections)+1)
		}
		if _, exists := sections[name.text]; exists {
			return nil, fmt.Errorf("section %d repeats the name of an earlier section", len(sections)+1)
		}
		sections[name.text] = body
	}
	return sections, nil
}

// readSection consumes a pair of braces and a semicolon, and returns the text between the braces.
func (s *scanner) readSection() (body string, ok bool) {
	if s.next().kind != '{' {
		return "", false
	}

	body = s.rest
	for t := s.next(); t.kind != '}'; t = s.next() {
		if t.kind == tokenEOF || t.kind == '{' {
			return "", false
		}
	}

	body = body[:len(body)-len(s.rest)-1]
	return body, s.next().kind == ';'
}
