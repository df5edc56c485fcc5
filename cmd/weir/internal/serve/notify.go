package serve

import (
	"context"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"
)

// notify sends a state to systemd. It does nothing unless NOTIFY_SOCKET is set.
func notify(log hclog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("cannot notify systemd", "state", state, "error", err)
	}
}

// notifyReady reports readiness now, and shutdown when the context ends. The caller defers the returned function.
// Readiness must not depend on a leader, or the first server of three would never finish starting.
func notifyReady(ctx context.Context, log hclog.Logger) (done func()) {
	notify(log, daemon.SdNotifyReady+"\nSTATUS=running")
	sent := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(sent)
		notify(log, daemon.SdNotifyStopping)
	})
	return func() {
		if !stop() {
			<-sent
		}
	}
}
