package protocol

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Error is a client-visible error with a Kafka error code and an optional message. State machines
// return it, and actors/kafka/handler writes its code to the response. Errors without a code map to
// UNKNOWN_SERVER_ERROR.
type Error struct {
	Kafka  *kerr.Error `json:"Kafka"`
	Detail string      `json:"Detail"` // cause and remedy; may be empty
}

// maxDetailBytes is the maximum length of Error.Detail. Details often quote client input, which may
// be a megabyte long and fail ten thousand times in one request. All of these errors stay in memory
// until the response is complete.
const maxDetailBytes = 2000

// Errorf returns an Error with the given code and a formatted detail, truncated to maxDetailBytes.
func Errorf(kafka *kerr.Error, format string, args ...any) *Error {
	for i, arg := range args {
		if text, ok := arg.(string); ok && len(text) > maxDetailBytes {
			args = slices.Clone(args)
			args[i] = text[:maxDetailBytes] // truncate first because quoting large strings is slow
		}
	}

	detail := fmt.Sprintf(format, args...)
	if len(detail) > maxDetailBytes {
		detail = strings.ToValidUTF8(strings.Clone(detail[:maxDetailBytes]), "") + "…"
	}
	return &Error{Kafka: kafka, Detail: detail}
}

// Error implements error.
func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Kafka.Message
	}
	return e.Kafka.Message + ": " + e.Detail
}

// Unwrap lets errors.Is find the kerr code.
func (e *Error) Unwrap() error { return e.Kafka }

// Code returns the Kafka error code for err: 0 for nil, or UNKNOWN_SERVER_ERROR if err has no code.
func Code(err error) int16 {
	if err == nil {
		return 0
	}
	var k *kerr.Error
	if errors.As(err, &k) {
		return k.Code
	}
	return kerr.UnknownServerError.Code
}

// Detail returns the value of a response's error message field, or nil if err is nil.
func Detail(err error) *string {
	if err == nil {
		return nil
	}

	s := err.Error()
	var e *Error
	if errors.As(err, &e) && e.Detail != "" {
		s = e.Detail
	}
	return &s
}
