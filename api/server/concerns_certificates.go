package server

import (
	"fmt"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	reasonCertificateExpiring = "TLS_CERT_EXPIRING"
	reasonCAExpiring          = "TLS_CA_EXPIRING"
)

// checkCertificates warns of this server's certificate, and of those of the processes that are connected to it. Every node and every
// other server connects to the leader. A CA that expires first is listed once, because it affects all of them.
func (c *concernList) checkCertificates() {
	listedCA := false
	for _, e := range c.server.certificates.Expiries() {
		notice := e.At.Sub(e.WarnFrom)
		if e.Left > notice || (e.OfCA && listedCA) {
			continue
		}
		when := e.At.UTC().Format(time.RFC3339)
		x := &weirv1.Concern{
			Severity: warning, Reason: reasonCertificateExpiring, Subject: "certificate " + e.Of.String(), SinceUnixMs: e.WarnFrom.UnixMilli(),
			Summary:  fmt.Sprintf("Certificate %s expires at %s.", e.Of, when),
			Cause:    "A running process uses it, and cannot reach the servers from then on.",
			NextStep: "Issue it again, and copy the files to every process that has it.",
			Command:  e.Of.IssueCommand() + " --force",
		}
		if e.OfCA {
			listedCA = true
			x.Reason, x.Subject, x.Command = reasonCAExpiring, "certificate authority", "weir tls ca --out DIR"
			x.Summary = fmt.Sprintf("The CA of certificate %s expires at %s.", e.Of, when)
			x.Cause = "No certificate that it has signed is valid from then on."
			x.NextStep = "Create a new CA, add it to the CA bundle of every process, and issue all certificates again."
		}
		if e.Left < notice/4 {
			x.Severity = actionRequired
		}
		c.add(x)
	}
}
