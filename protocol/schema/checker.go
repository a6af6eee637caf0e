package schema

import "fmt"

// Limits on one Avro or Protobuf compatibility check.
const (
	maxCheckSteps        = 2_000_000
	maxCheckedPairs      = 200_000
	maxIncompatibilities = 50
)

// typePair is a reader type and the writer type whose data it must read.
type typePair[T comparable] struct{ reader, writer T }

// checker compares each pair of named types once, so that recursive and shared types take neither
// exponential time nor a deep stack.
type checker[T comparable] struct {
	seen     map[typePair[T]]bool
	queue    []typePair[T]
	steps    int
	problems []string
}

// enqueue schedules the comparison of two types unless it is already scheduled.
func (c *checker[T]) enqueue(reader, writer T) {
	if c.seen == nil {
		c.seen = map[typePair[T]]bool{}
	}
	if pair := (typePair[T]{reader: reader, writer: writer}); !c.seen[pair] {
		c.seen[pair] = true
		c.queue = append(c.queue, pair)
	}
}

// charge counts steps and reports whether the check is still within its limits.
func (c *checker[T]) charge(steps int) bool {
	c.steps += steps
	return c.steps <= maxCheckSteps && len(c.queue) <= maxCheckedPairs
}

// reportf records a violated rule.
func (c *checker[T]) reportf(rule string, path any, format string, args ...any) {
	if len(c.problems) < maxIncompatibilities {
		c.problems = append(c.problems, fmt.Sprintf("%s at %.500s: %.500s", rule, path, fmt.Sprintf(format, args...)))
	}
}

// run compares all scheduled pairs and returns the violations. Exceeding a limit is a violation.
func (c *checker[T]) run(compare func(reader, writer T)) []string {
	for i := 0; i < len(c.queue) && c.charge(1); i++ {
		compare(c.queue[i].reader, c.queue[i].writer)
	}
	if !c.charge(0) {
		return append(c.problems,
			"CHECK_LIMIT_EXCEEDED: the schemas are too complex to compare; simplify them or use level NONE")
	}
	return c.problems
}
