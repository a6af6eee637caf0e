// Package jaas parses broker and client sasl.jaas.config values with Kafka's syntax:
//
//	module flag name=value name="value" … ;
//
// Names and values are bare words, or single- or double-quoted strings with Java escapes. Outside
// quotes, /* starts a block comment and any other slash starts a line comment.
//
// Errors never quote the input because it contains passwords.
package jaas

import (
	"errors"
	"slices"
	"strings"
)

// Module is a JAAS login module entry.
type Module struct {
	Class   string            // Java class name, such as org.example.PlainLoginModule
	Options map[string]string // the last value wins for duplicate names
}

// controlFlags are the JAAS flags that specify whether a module must succeed.
var controlFlags = []string{"required", "requisite", "sufficient", "optional"}

// Parse returns the modules in text. The result is empty if text contains only whitespace and
// comments.
func Parse(text string) (all []Module, err error) {
	s := scanner{rest: text}
	for class := s.next(); class.kind != tokenEOF; class = s.next() {
		flag := s.next()
		if class.kind != tokenWord || !slices.Contains(controlFlags, strings.ToLower(flag.text)) {
			return nil, errors.New("login module must start with a class name and one of " +
				strings.Join(controlFlags, ", "))
		}

		options, err := s.parseOptions()
		if err != nil {
			return nil, err
		}
		all = append(all, Module{Class: class.text, Options: options})
	}
	return all, nil
}

// scanner tokenizes the remaining input.
type scanner struct {
	rest   string
	braces string // "{}" if braces are punctuation, as in a file
}

// parseOptions reads a module's options and terminating semicolon.
func (s *scanner) parseOptions() (map[string]string, error) {
	all := map[string]string{}
	for name := s.next(); name.kind != ';'; name = s.next() {
		if name.kind == tokenEOF {
			return nil, errors.New(
				"login module does not end with a semicolon; check for an unterminated comment or quote")
		}

		equals := s.next()
		value := s.next()
		if name.kind != tokenWord || equals.kind != '=' || value.kind != tokenWord {
			return nil, errors.New(`login module option must have the form name="value"`)
		}
		all[name.text] = value.text
	}
	return all, nil
}

// token is a bare or quoted word, a punctuation character, or the end of input.
type token struct {
	kind byte // tokenWord, tokenEOF, or the punctuation character
	text string
}

const (
	tokenEOF  = 0
	tokenWord = 'w'
)

func (s *scanner) next() token {
	s.skipSpaceAndComments()
	if s.rest == "" {
		return token{kind: tokenEOF}
	}

	switch c := s.rest[0]; {
	case c == '=', c == ';', strings.IndexByte(s.braces, c) >= 0:
		s.rest = s.rest[1:]
		return token{kind: c}
	case c == '"', c == '\'':
		s.rest = s.rest[1:]
		return token{kind: tokenWord, text: s.readQuoted(c)}
	}

	endsWord := func(r rune) bool { return r <= ' ' || strings.ContainsRune(`=;"'/`+s.braces, r) }
	return token{kind: tokenWord, text: s.readUntil(endsWord)}
}

// skipSpaceAndComments advances to the next token.
func (s *scanner) skipSpaceAndComments() {
	for {
		s.readUntil(func(r rune) bool { return r > ' ' })
		switch {
		case strings.HasPrefix(s.rest, "/*"):
			_, s.rest, _ = strings.Cut(s.rest[2:], "*/")
		case strings.HasPrefix(s.rest, "/"):
			s.readUntil(isLineEnd)
		default:
			return
		}
	}
}

func isLineEnd(r rune) bool { return r == '\n' || r == '\r' }

// readUntil consumes input up to the first rune that satisfies stop, or to the end.
func (s *scanner) readUntil(stop func(rune) bool) (taken string) {
	at := strings.IndexFunc(s.rest, stop)
	if at < 0 {
		at = len(s.rest)
	}
	taken = s.rest[:at]
	s.rest = s.rest[at:]
	return taken
}

// readQuoted consumes a string through its closing quote. As in Java, a line break also ends it.
func (s *scanner) readQuoted(quote byte) string {
	var b strings.Builder
	for s.rest != "" {
		c := s.rest[0]
		s.rest = s.rest[1:]
		switch {
		case c == quote || isLineEnd(rune(c)):
			return b.String()
		case c == '\\':
			b.WriteString(s.readEscape())
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// readEscape decodes the sequence after a backslash: a control character escape or an octal number
// up to 377. Any other character is literal.
func (s *scanner) readEscape() string {
	digits, number := 0, rune(0)
	for digits < min(3, len(s.rest)) && isOctalDigit(s.rest[digits]) {
		if number >= 0o40 {
			break // Another digit would exceed 0o377.
		}
		number = number<<3 | rune(s.rest[digits]-'0')
		digits++
	}

	if digits > 0 {
		s.rest = s.rest[digits:]
		return string(number)
	}

	one := s.rest[:min(1, len(s.rest))]
	s.rest = s.rest[len(one):]
	return controlEscapes.Replace(one)
}

func isOctalDigit(c byte) bool { return '0' <= c && c <= '7' }

var controlEscapes = strings.NewReplacer("a", "\a", "b", "\b", "f", "\f", "n", "\n", "r", "\r", "t", "\t", "v", "\v")
