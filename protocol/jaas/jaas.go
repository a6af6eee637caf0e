// Package jaas reads the text of sasl.jaas.config as Kafka does, for a broker and for a client:
//
//	module flag name=value name="value" … ;
//
// Names and values are words, or stand in single or double quotes with Java's escapes. Outside of
// quotes /* begins a comment up to */, and any other slash one up to the end of its line.
//
// The text has passwords in it: an error has nothing of the text.
package jaas

import (
	"errors"
	"slices"
	"strings"
)

// Module is one entry of a text.
type Module struct {
	Class   string            // of Java, such as org.example.PlainLoginModule
	Options map[string]string // of a name that is there twice, the last value
}

// flags say in Java whether a module has to succeed.
var flags = []string{"required", "requisite", "sufficient", "optional"}

// Read returns the modules of a text; none if it has nothing but space and comments.
func Read(text string) (all []Module, err error) {
	s := scanner{text}
	for class := s.next(); class.kind != end; class = s.next() {
		if flag := s.next(); class.kind != word || !slices.Contains(flags, strings.ToLower(flag.text)) {
			return nil, errors.New("a module does not begin with its class and one of " + strings.Join(flags, ", "))
		}
		options, err := s.options()
		if err != nil {
			return nil, err
		}
		all = append(all, Module{class.text, options})
	}
	return all, nil
}

// scanner is what is left of a text.
type scanner struct{ rest string }

// options reads those of a module, and its semicolon.
func (s *scanner) options() (map[string]string, error) {
	all := map[string]string{}
	for name := s.next(); name.kind != ';'; name = s.next() {
		if name.kind == end {
			return nil, errors.New("a module does not end with a semicolon, or a comment or a quote has taken that in")
		}
		is, value := s.next(), s.next()
		if name.kind != word || is.kind != '=' || value.kind != word {
			return nil, errors.New(`an option is not name="value"`)
		}
		all[name.text] = value.text
	}
	return all, nil
}

// token is a word, which may have stood in quotes, a sign or the end.
type token struct {
	kind byte // word, end, '=' or ';'
	text string
}

const (
	end  = 0
	word = 'w'
)

func (s *scanner) next() token {
	s.skip()
	if s.rest == "" {
		return token{kind: end}
	}
	switch c := s.rest[0]; c {
	case '=', ';':
		s.rest = s.rest[1:]
		return token{kind: c}
	case '"', '\'':
		s.rest = s.rest[1:]
		return token{word, s.quoted(c)}
	}
	return token{word, s.until(func(r rune) bool { return r <= ' ' || strings.ContainsRune(`=;"'/`, r) })}
}

// skip passes over space and comments.
func (s *scanner) skip() {
	for {
		s.until(func(r rune) bool { return r > ' ' })
		switch {
		case strings.HasPrefix(s.rest, "/*"):
			_, s.rest, _ = strings.Cut(s.rest[2:], "*/")
		case strings.HasPrefix(s.rest, "/"):
			s.until(endsLine)
		default:
			return
		}
	}
}

func endsLine(r rune) bool { return r == '\n' || r == '\r' }

// until takes what comes before a character, or all.
func (s *scanner) until(stop func(rune) bool) (taken string) {
	at := strings.IndexFunc(s.rest, stop)
	if at < 0 {
		at = len(s.rest)
	}
	taken, s.rest = s.rest[:at], s.rest[at:]
	return taken
}

// quoted takes what stands before a quote; as in Java, the end of the line closes it too.
func (s *scanner) quoted(quote byte) string {
	var b strings.Builder
	for s.rest != "" {
		c := s.rest[0]
		s.rest = s.rest[1:]
		switch {
		case c == quote || endsLine(rune(c)):
			return b.String()
		case c == '\\':
			b.WriteString(s.escaped())
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// escaped takes what a backslash stands before: a letter for a control character, or an octal
// number up to 377. Anything else stands for itself.
func (s *scanner) escaped() string {
	digits, number := 0, rune(0)
	for digits < min(3, len(s.rest)) && number < 0o40 && '0' <= s.rest[digits] && s.rest[digits] <= '7' {
		number = number<<3 | rune(s.rest[digits]-'0')
		digits++
	}
	if digits > 0 {
		s.rest = s.rest[digits:]
		return string(number)
	}
	one := s.rest[:min(1, len(s.rest))]
	s.rest = s.rest[len(one):]
	return controls.Replace(one)
}

var controls = strings.NewReplacer("a", "\a", "b", "\b", "f", "\f", "n", "\n", "r", "\r", "t", "\t", "v", "\v")
