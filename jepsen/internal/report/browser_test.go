//go:build nightly

package report_test

import (
	"bytes"
	"context"
	"image"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testenv"
)

// browser finds a headless browser.
func browser(t testing.TB) string {
	t.Helper()
	return testenv.Program(t, "chromium-headless-shell", "chromium", "google-chrome", "chrome")
}

// open shows a page in the browser and returns what the browser printed.
func open(t testing.TB, page string, args ...string) []byte {
	t.Helper()
	program := browser(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "page.html")
	require.NoError(t, os.WriteFile(path, []byte(page), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	args = append([]string{
		"--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--user-data-dir=" + dir, "--virtual-time-budget=3000",
		"--host-resolver-rules=MAP * ~NOTFOUND", // no network
	}, args...)
	cmd := exec.CommandContext(ctx, program, append(args, "file://"+path)...)
	var out, complaints bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaints
	require.NoError(t, cmd.Run(), "%s", complaints.String())
	return out.Bytes()
}

func photograph(t testing.TB, page, size string) image.Image {
	t.Helper()
	shot := filepath.Join(t.TempDir(), "page.png")
	open(t, page, "--window-size="+size, "--screenshot="+shot)
	file, err := os.Open(shot)
	require.NoError(t, err)
	defer file.Close() //nolint:errcheck // it was only read
	picture, err := png.Decode(file)
	require.NoError(t, err)
	return picture
}

// painted counts the pixels of a color, within a tolerance.
func painted(picture image.Image, r, g, b int) int {
	n, near := 0, func(a uint32, b int) bool {
		d := int(a>>8) - b
		return d*d <= 16
	}
	for y := picture.Bounds().Min.Y; y < picture.Bounds().Max.Y; y++ {
		for x := picture.Bounds().Min.X; x < picture.Bounds().Max.X; x++ {
			if pr, pg, pb, _ := picture.At(x, y).RGBA(); near(pr, r) && near(pg, g) && near(pb, b) {
				n++
			}
		}
	}
	return n
}

// The colours of page.css for the first three nodes, faults and violations.
func TestABrowserShowsTheTimeLineOfTenMinutes(t *testing.T) {
	browser(t)
	page := written(t, longRun())
	for _, size := range []string{"1280,1800", "390,2400"} {
		picture := photograph(t, page, size)
		require.Greater(t, painted(picture, 0x56, 0xb4, 0xe9), 4000, "node 1 at %s", size)
		require.Greater(t, painted(picture, 0xe6, 0x9f, 0x00), 4000, "node 2 at %s", size)
		require.Greater(t, painted(picture, 0x2f, 0xbf, 0x93), 4000, "node 3 at %s", size)
		require.Greater(t, painted(picture, 0xd9, 0xa4, 0x00), 1000, "faults at %s", size)
	}
}

func TestABrowserShowsTheViolation(t *testing.T) {
	browser(t)
	sound, broken := twentySeconds(), twentySeconds()
	broken.overlapping = true
	const red, green, blue = 0xc2, 0x00, 0x3b
	before := painted(photograph(t, written(t, sound.build()), "1280,1800"), red, green, blue)
	require.Greater(t, painted(photograph(t, written(t, broken.build()), "1280,1800"), red, green, blue), before+2000)
}

// everything is a script that exercises the page's interactions and records errors.
const everything = `<script>
const wrong = [];
window.addEventListener("error", (e) => wrong.push(e.message));
const frame = document.querySelector(".frame"), title = () => document.querySelector(".window").textContent;
const windows = new Set();
const wait = () => new Promise((done) => setTimeout(done, 20));
(async () => {
  for (const button of document.querySelectorAll("button[data-act], button[data-go]")) {
	button.click(); await wait(); windows.add(title());
}
  for (const key of ["n", "p", "+", "-", "ArrowLeft", "ArrowRight", "0"]) {
	frame.dispatchEvent(new KeyboardEvent("keydown", { key })); await wait(); windows.add(title());
}
  const told = new Set();
  for (const c of document.querySelectorAll("canvas.fixed, canvas.rows")) {
    const box = c.getBoundingClientRect();
    for (let y = 3; y < box.height; y += 7) for (let x = 160; x < box.width; x += 40) {
      c.dispatchEvent(new PointerEvent("pointermove", { clientX: box.left + x, clientY: box.top + y, pointerType: "mouse" }));
      told.add(document.querySelector(".readout").textContent);
    }
  }
  const filter = document.querySelector(".filter");
  filter.value = "orders007"; filter.dispatchEvent(new Event("input")); await wait();
  document.body.dataset.seen = JSON.stringify({
	wrong, windows: windows.size, told: told.size, count: document.querySelector(".count").textContent
});
})();
</script>`

func TestTimelineNavigation(t *testing.T) {
	browser(t)
	m := twentySeconds()
	m.overlapping = true
	// A browser that only prints the page paints no frames.
	page := strings.Replace(written(t, m.build()), "<head>", `<head><script>requestAnimationFrame = (f) => setTimeout(f, 1)</script>`, 1)
	page = strings.Replace(page, "</body>", everything+"</body>", 1)
	dom := string(open(t, page, "--dump-dom", "--window-size=1280,1800"))
	require.Contains(t, dom, `data-drawn="12"`, "the timeline was drawn")
	_, seen, noted := strings.Cut(dom, "data-seen=")
	require.True(t, noted, "the interaction script did not finish")
	seen, _, _ = strings.Cut(seen, ">")
	require.Contains(t, seen, `wrong&quot;:[]`)
	require.Contains(t, seen, "1 of 12 dispatchers")
	require.Regexp(t, `windows&quot;:(\d\d|[6-9])`, seen, "the window moves")
	require.Regexp(t, `told&quot;:\d\d\d`, seen, "each position has its own readout")
	t.Log(seen)
}
