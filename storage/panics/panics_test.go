package panics

import (
	"bytes"
	"errors"
	"testing"
)

func explode() { panic("injected") }

func TestPanicIsReportedWithItsOriginalStack(t *testing.T) {
	for name, run := range map[string]func(fatal func(error)){
		"Go":    func(fatal func(error)) { Go("test", fatal, explode) },
		"Catch": func(fatal func(error)) { fatal(Catch("test", func() error { explode(); return nil })) },
		"Group": func(fatal func(error)) {
			defer Recover("test", fatal)
			var g Group
			g.Go(explode)
			g.Go(func() {})
			g.Wait()
		},
		"without a handler": func(fatal func(error)) { Guard("outer", fatal, Guard("inner", nil, explode))() },
	} {
		reported := make(chan error, 1)
		run(func(err error) { reported <- err })
		err := <-reported
		e, ok := errors.AsType[*Error](err)
		if !ok {
			t.Errorf("%s: got error %v of type %T, want an *Error", name, err, err)
			continue
		}

		if e.Value != "injected" {
			t.Errorf("%s: got panic value %v, want injected", name, e.Value)
		}
		if !bytes.Contains(e.Stack, []byte("explode")) {
			t.Errorf("%s: got a stack without the function explode:\n%s", name, e.Stack)
		}
	}
}
