package jsonschema

import (
	"regexp/syntax"
	"strings"
)

// Go's parser has no lookahead, so each assertion becomes a capture group with one of these names.
const (
	positiveGroup = "troupe_lookahead"
	negativeGroup = "troupe_negative_lookahead"
)

var lookaheadsToGroups = strings.NewReplacer("(?=", "(?P<"+positiveGroup+">", "(?!", "(?P<"+negativeGroup+">")

// lookahead is the assertion (?=body) or (?!body).
type lookahead struct {
	body     *pattern
	negative bool
}

// compileWithLookaheads compiles an expression that Go's parser rejected. It leaves p unsupported
// if the expression needs other features, or exceeds b.
func (p *pattern) compileWithLookaheads(expression string, b *budget) {
	parsed, err := syntax.Parse(lookaheadsToGroups.Replace(expression), syntax.Perl)
	if err != nil {
		return
	}

	// The replacement also changes text that only resembles an assertion, as in the class [(?=].
	replaced := strings.Count(expression, "(?=") + strings.Count(expression, "(?!")
	size := programSize(parsed)
	if countLookaheads(parsed) != replaced || budget(size) > *b {
		return
	}

	b.spend(size)
	if p.extractLookaheads(parsed) == nil {
		_ = p.compileSearch(parsed) // After an error, p has no program.
	}
}

func isLookahead(re *syntax.Regexp) bool {
	return re.Op == syntax.OpCapture && (re.Name == positiveGroup || re.Name == negativeGroup)
}

func countLookaheads(re *syntax.Regexp) (count int) {
	if isLookahead(re) {
		count++
	}
	for _, sub := range re.Sub {
		count += countLookaheads(sub)
	}
	return count
}

// extractLookaheads moves the body of each assertion in re to p.lookaheads. The empty group that
// remains marks the position at which the matcher checks the assertion.
func (p *pattern) extractLookaheads(re *syntax.Regexp) (err error) {
	if !isLookahead(re) {
		for _, sub := range re.Sub {
			if err := p.extractLookaheads(sub); err != nil {
				return err
			}
		}
		return nil
	}

	body := &pattern{anchored: true}
	if err := body.extractLookaheads(re.Sub[0]); err != nil {
		return err
	}
	if body.program, err = syntax.Compile(re.Sub[0].Simplify()); err != nil {
		return err
	}
	re.Sub[0] = &syntax.Regexp{Op: syntax.OpEmptyMatch}

	if p.lookaheads == nil {
		p.lookaheads = map[uint32]lookahead{}
	}
	p.lookaheads[uint32(2*re.Cap)] = lookahead{body: body, negative: re.Name == negativeGroup}
	return nil
}

// holds reports whether l holds between the character previous and the remaining input.
func (m *matcher) holds(l lookahead, previous rune, rest string) bool {
	if m.inner == nil {
		m.inner = new(matcher)
	}

	m.inner.budget = m.budget
	matched := m.inner.matchesAfter(l.body, previous, rest)
	m.budget = m.inner.budget
	return matched != l.negative
}
