package main

import "errors"

// singleTopicFlag is a --topic flag that rejects a second topic. Other commands accept a repeated
// --topic, so keeping only the last value would silently skip topics.
type singleTopicFlag string

func (f *singleTopicFlag) String() string { return string(*f) }
func (f *singleTopicFlag) Type() string   { return "string" }

func (f *singleTopicFlag) Set(name string) error {
	if *f != "" {
		return errors.New("the command accepts only one topic: run it once for each topic")
	}

	*f = singleTopicFlag(name)
	return nil
}
