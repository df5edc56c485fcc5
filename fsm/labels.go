package fsm

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Limits on labels. They bound the size of the rows of nodes and changefeeds.
const (
	// MaxLabels is the largest number of labels that a node has, or that a changefeed requires.
	MaxLabels = 32
	// MaxLabelLength is the length of the longest key or value.
	MaxLabelLength = 63
)

// Labels is a set of key=value pairs in canonical form: sorted by key, and joined by commas. It is a string so that the rows
// that hold labels stay comparable. Build one with [ParseLabels].
type Labels string

// ParseLabels returns the canonical form of pairs such as "zone=a", which may come in any order.
func ParseLabels(pairs ...string) (Labels, error) {
	if len(pairs) > MaxLabels {
		return "", fmt.Errorf("there are %d labels, and the limit is %d", len(pairs), MaxLabels)
	}
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		if !validLabelPart(key) || !validLabelPart(value) {
			return "", fmt.Errorf("%.130q is not a label: write KEY=VALUE, each of %s", pair, labelAlphabet)
		}
	}
	sorted := slices.SortedFunc(slices.Values(pairs), func(a, b string) int { return strings.Compare(labelKey(a), labelKey(b)) })
	for i := 1; i < len(sorted); i++ {
		if labelKey(sorted[i]) == labelKey(sorted[i-1]) {
			return "", fmt.Errorf("the label %s is given twice", labelKey(sorted[i]))
		}
	}
	return Labels(strings.Join(sorted, ",")), nil
}

// CheckLabelKey returns an error unless the text can be the key of a label.
func CheckLabelKey(key string) error {
	if !validLabelPart(key) {
		return fmt.Errorf("%.130q is not the key of a label: use %s", key, labelAlphabet)
	}
	return nil
}

const labelAlphabet = "1 to 63 letters, digits and the characters . _ - /"

// validLabelPart admits only text that needs no quoting in the canonical form, in a shell or on a terminal.
func validLabelPart(text string) bool {
	invalid := func(r rune) bool {
		alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		return !alphanumeric && !strings.ContainsRune("._-/", r)
	}
	return text != "" && len(text) <= MaxLabelLength && !strings.ContainsFunc(text, invalid)
}

func labelKey(pair string) string {
	key, _, _ := strings.Cut(pair, "=")
	return key
}

// All yields the keys and values, by key.
func (l Labels) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for rest := string(l); rest != ""; {
			var pair string
			pair, rest, _ = strings.Cut(rest, ",")
			key, value, _ := strings.Cut(pair, "=")
			if !yield(key, value) {
				return
			}
		}
	}
}

// Get returns the value of a key.
func (l Labels) Get(key string) (string, bool) {
	for k, value := range l.All() {
		if k == key {
			return value, true
		}
	}
	return "", false
}

// Includes reports whether l has every required label, with the same value.
func (l Labels) Includes(required Labels) bool {
	for key, want := range required.All() {
		if have, _ := l.Get(key); have != want {
			return false
		}
	}
	return true
}

func (l Labels) pairs() []string {
	if l == "" {
		return nil
	}
	return strings.Split(string(l), ",")
}

var errLabelOrder = errors.New("labels must be sorted by key")

// check returns an error unless the labels are valid and canonical.
func (l Labels) check() error {
	canonical, err := ParseLabels(l.pairs()...)
	if err == nil && canonical != l {
		return errLabelOrder
	}
	return err
}

// changed returns the labels without the removed keys, and with those of set added or replaced.
func (l Labels) changed(set Labels, removed []string) (Labels, error) {
	kept := slices.DeleteFunc(l.pairs(), func(pair string) bool {
		_, replaced := set.Get(labelKey(pair))
		return replaced || slices.Contains(removed, labelKey(pair))
	})
	return ParseLabels(append(kept, set.pairs()...)...)
}
