package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/base/version"
)

type manualCmd struct {
	Dir  string    `arg:"" type:"existingdir" help:"Directory for the pages."`
	Date time.Time `required:"" format:"2006-01-02" placeholder:"YYYY-MM-DD" help:"Date in the pages' footers."`
}

// Run writes weir.1, and a page for each top-level command that includes its subcommands.
func (c *manualCmd) Run(x *call.Call) error {
	parser, err := newParser(x, nil)
	if err != nil {
		return fmt.Errorf("commands: %w", err)
	}
	root := parser.Model.Node
	for _, node := range append(visibleChildren(root), root) {
		page := manPage{}
		page.write(node, c.Date)
		if err := os.WriteFile(filepath.Join(c.Dir, pageName(node)+".1"), []byte(page.String()), 0o644); err != nil { //nolint:gosec // public
			return err
		}
	}
	return nil
}

func pageName(node *kong.Node) string { return strings.ReplaceAll(node.FullPath(), " ", "-") }

func visibleChildren(node *kong.Node) (children []*kong.Node) {
	for _, child := range node.Children {
		if !child.Hidden {
			children = append(children, child)
		}
	}
	return children
}

// manPage is a page in the man(7) language.
type manPage struct{ strings.Builder }

var roffEscaper = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "\n\n", "\n.PP\n")

// printf writes lines of markup, with their arguments escaped.
func (p *manPage) printf(format string, args ...string) {
	escaped := make([]any, len(args))
	for i, text := range args {
		escaped[i] = roffEscaper.Replace(text)
		if strings.HasPrefix(text, ".") {
			escaped[i] = `\&` + roffEscaper.Replace(text)
		}
	}
	fmt.Fprintf(&p.Builder, format+"\n", escaped...)
}

func (p *manPage) write(node *kong.Node, date time.Time) {
	summary, details, _ := strings.Cut(node.Help, "\n\n")
	p.printf(`.TH %s 1 `+date.Format(time.DateOnly)+` "weir %s" "Weir Manual"`+"\n.nh\n.ad l", strings.ToUpper(pageName(node)), version.String())
	p.printf(".SH NAME\n%s \\- %s", pageName(node), summary)
	p.printf(".SH SYNOPSIS\n.B weir\n%s", strings.TrimSpace(node.Summary()))
	if details != "" {
		p.printf(".SH DESCRIPTION\n%s", details)
	}
	if len(node.Flags)+len(node.Positional) > 0 {
		p.printf(".SH OPTIONS")
		p.options(node)
	}
	if len(node.Children) > 0 {
		p.printf(".SH COMMANDS")
	}
	if node.Parent == nil {
		for _, child := range visibleChildren(node) {
			p.printf(".TP\n.BR %s (1)\n%s", pageName(child), child.Help)
		}
		return
	}
	p.subcommands(node)
	p.printf(".SH SEE ALSO\n.BR weir (1)")
}

func (p *manPage) subcommands(node *kong.Node) {
	for _, child := range visibleChildren(node) {
		p.printf(".SS weir %s\n%s", child.Summary(), child.Help)
		p.options(child)
		p.subcommands(child)
	}
}

func (p *manPage) options(node *kong.Node) {
	for _, arg := range node.Positional {
		p.printf(".TP\n.I %s\n%s", arg.Summary(), arg.Help)
	}
	for _, f := range node.Flags {
		if !f.Hidden {
			p.printf(".TP\n.B %s\n%s", f.String(), kong.DefaultHelpValueFormatter(f.Value))
		}
	}
}
