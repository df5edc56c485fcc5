package errorcodes

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// groupPage has a section for each problem of a group, whose heading is the reason code.
const groupPage = "shards/troubleshooting.md"

var (
	troubleshootingSection = regexp.MustCompile(`(troubleshooting|-problems)\.md#`)
	notInAnchor            = regexp.MustCompile(`[^\w -]`)
)

// manual maps each link target in the manual to its text. A target is a page's path, or a section's path#anchor.
type manual map[string]string

func readManual(docs fs.FS) (manual, error) {
	pages, err := fs.Glob(docs, "*/*.md")
	if err != nil {
		return nil, err
	}
	m := manual{}
	for _, page := range pages {
		text, err := fs.ReadFile(docs, page)
		if err != nil {
			return nil, err
		}
		m.addPage(page, string(text))
	}
	return m, nil
}

func (m manual) addPage(page, text string) {
	target, inCodeBlock := page, false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "```") {
			inCodeBlock = !inCodeBlock
		}
		if heading, ok := strings.CutPrefix(line, "#"); ok && !inCodeBlock {
			words := notInAnchor.ReplaceAllString(strings.ToLower(heading), "")
			target = page + "#" + strings.ReplaceAll(strings.TrimSpace(words), " ", "-")
		}
		m[target] += line
	}
	m[page] = text
}

// targets returns the targets of the entry's links.
func (e entry) targets() (targets []string) {
	for _, match := range link.FindAllStringSubmatch(e.meaning+" "+e.remedy, -1) {
		targets = append(targets, match[2])
	}
	return targets
}

// checkLinks requires every link of the catalog to resolve. Messages print these links, including those that the page omits.
func (m manual) checkLinks(sections []section) error {
	var errs []error
	for _, s := range sections {
		for _, e := range s.entries {
			for _, target := range e.targets() {
				if m[target] == "" {
					errs = append(errs, fmt.Errorf("%s links to %s, which is not in the manual", e.codes, target))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// fullEntries returns a link for each code of e, or nil unless the troubleshooting pages explain them all. A section explains a code
// if the code is its heading. It also does if it names the code, and is either linked from e or headed by another code of e.
func (m manual) fullEntries(e entry) (links []string) {
	codes := strings.Fields(e.codes)
	sectionOf := func(code string) string { return groupPage + "#" + strings.ToLower(code) }
	candidates := slices.DeleteFunc(e.targets(), func(target string) bool { return !troubleshootingSection.MatchString(target) })
	for _, code := range codes {
		candidates = append(candidates, sectionOf(code))
	}
	for _, code := range codes {
		target := sectionOf(code)
		if m[target] == "" {
			i := slices.IndexFunc(candidates, func(c string) bool { return strings.Contains(m[c], "`"+code+"`") })
			if i < 0 {
				return nil
			}
			target = candidates[i]
		}
		links = append(links, fmt.Sprintf("[`%s`](%s)", code, target))
	}
	return links
}
