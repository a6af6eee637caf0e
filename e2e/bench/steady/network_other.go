//go:build !linux

package steady

import (
	"context"
	"errors"
)

func (o *networkOptions) measure(context.Context, string, map[string]float64) error {
	return errors.New("the network benchmark requires Linux")
}
