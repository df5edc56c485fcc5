"use strict";

// One timeline: an overview, a ruler, fixed rows and rows of dispatchers, all with one window of time and one
// cursor. Times are microseconds since the beginning of the run.
function timeline(root) {
  const data = JSON.parse(root.querySelector("script").textContent);
  const find = (name) => root.querySelector("." + name);
  const overview = find("overview"), ruler = find("ruler"), fixed = find("fixed"), rows = find("rows");
  const frame = find("frame"), scroller = find("scroller"), space = find("space"), line = find("line"), readout = find("readout");
  const view = { from: data.from, to: data.to };
  let cursor = data.marks.length && data.marks[0].broken ? data.marks[0].at : null;
  let pinned = null, ink = {}, gutter = 150, width = 0, pending = false, wanted = "";

  // ---- colours, taken from the style sheet so that they follow light and dark

  function learnColours() {
    const style = getComputedStyle(document.documentElement);
    for (const name of ["ink", "soft", "line", "paper", "band", "bad", "fault", "unknown", "shut"]) {
      ink[name] = style.getPropertyValue("--" + name).trim();
    }
    ink.nodes = Array.from({ length: 7 }, (_, i) => style.getPropertyValue("--node" + i).trim());
    const stripes = (colour, gap, back) => {
      const tile = document.createElement("canvas"), g = tile.getContext("2d");
      tile.width = tile.height = gap;
      if (back) { g.fillStyle = back; g.fillRect(0, 0, gap, gap); }
      g.strokeStyle = colour; g.lineWidth = gap / 4;
      for (const shift of [-gap, 0, gap]) { g.beginPath(); g.moveTo(shift - 1, gap + 1); g.lineTo(shift + gap + 1, -1); g.stroke(); }
      return g.createPattern(tile, "repeat");
    };
    ink.struck = stripes(ink.fault, 6);
    ink.closed = stripes(ink.soft, 6, ink.paper);
    ink.fenced = stripes(ink.paper, 5, ink.shut);
    ink.overlap = stripes("#fff", 8, ink.bad);
  }
  const colour = (node) => ink.nodes[((node % 7) + 7) % 7];

  // ---- time and text

  const x = (t) => gutter + ((t - view.from) / (view.to - view.from)) * (width - gutter);
  const timeAt = (px) => view.from + ((px - gutter) / (width - gutter)) * (view.to - view.from);
  function clock(t, step) {
    const digits = step >= 1e6 ? 0 : step >= 1e5 ? 1 : step >= 1e4 ? 2 : step >= 1e3 ? 3 : step >= 100 ? 4 : 6;
    const s = t / 1e6;
    if (s < 120 && data.length < 3e8) return s.toFixed(digits) + " s";
    const whole = Math.floor(s / 60), rest = (s - whole * 60).toFixed(digits);
    return whole + ":" + (Number(rest) < 10 ? "0" : "") + rest;
  }
  const took = (us) => us >= 1e6 ? (us / 1e6).toPrecision(3) + " s" : us >= 1e3 ? (us / 1e3).toPrecision(3) + " ms" : us + " µs";

  // ---- drawing helpers; `from` and `to` are times

  function bar(g, from, to, y, h, fill, text) {
    if (to < view.from || from > view.to) return;
    const left = Math.max(x(from), gutter), right = Math.min(x(to), width), w = Math.max(right - left, 1.2);
    g.fillStyle = fill;
    g.fillRect(left, y, w, h);
    if (text && w > 18 && h > 9) {
      g.font = "11px system-ui, sans-serif";
      if (g.measureText(text).width + 6 < w) {
        g.fillStyle = "#111";
        g.fillText(text, left + 3, y + h / 2 + 4);
      } else if (w > 26) {
        g.save(); g.beginPath(); g.rect(left, y, w - 2, h); g.clip();
        g.fillStyle = "#111"; g.fillText(text, left + 3, y + h / 2 + 4); g.restore();
      }
    }
  }
  // Calls draw with the offset of each visible bar. `list` has `wide` numbers per bar, beginning with from and to, and is sorted
  // by from. A bar that would end on the same pixel as the previous one is skipped.
  function each(list, wide, draw) {
    let last = -1;
    for (let i = 0; i < list.length; i += wide) {
      if (list[i + 1] < view.from || list[i] > view.to) continue;
      const right = x(list[i + 1]);
      if (right < last + 0.4) continue;
      last = right;
      draw(i);
    }
  }
  function label(g, y, h, name, more) {
    g.fillStyle = ink.paper; g.fillRect(0, y, gutter, h);
    g.font = "12px system-ui, sans-serif"; g.fillStyle = ink.ink;
    g.save(); g.beginPath(); g.rect(0, y, gutter - 4, h); g.clip();
    g.fillText(name, 2, y + (h > 30 ? 13 : h / 2 + 4));
    if (more && gutter > 100) { g.font = "10px system-ui, sans-serif"; g.fillStyle = ink.soft; g.fillText(more, 2, y + 25); }
    g.restore();
    g.strokeStyle = ink.line; g.lineWidth = 1; g.beginPath(); g.moveTo(0, y + h - 0.5); g.lineTo(width, y + h - 0.5); g.stroke();
  }
  const at = (list, wide, t) => {
    for (let i = 0; i < list.length; i += wide) if (list[i] <= t && t <= list[i + 1]) return i;
    return -1;
  };

  // ---- the rows

  const struck = new Map(); // faults by target
  for (const f of data.faults) for (const who of f.targets || []) struck.set(who, (struck.get(who) || []).concat(f));
  function strike(g, who, from, to, y, h) {
    for (const f of struck.get(who) || []) {
      if (f.to > from && f.from < to && f.to > view.from && f.from < view.to) bar(g, Math.max(f.from, from), Math.min(f.to, to), y, h, ink.struck);
    }
  }

  function faultRows() {
    const families = new Map();
    for (const f of data.faults) {
      const name = f.family || "faults";
      if (!families.has(name)) families.set(name, { lanes: [], bars: [] });
      const family = families.get(name);
      let lane = family.lanes.findIndex((end) => end <= f.from);
      if (lane < 0) lane = family.lanes.length < 4 ? family.lanes.length : 3;
      family.lanes[lane] = Math.max(f.to, family.lanes[lane] || 0);
      family.bars.push({ f, lane });
    }
    return [...families].map(([name, family]) => ({
      height: 6 + 15 * family.lanes.length, name: "⚡ " + name,
      draw(g, y) { for (const { f, lane } of family.bars) bar(g, f.from, f.to, y + 3 + 15 * lane, 13, ink.fault, f.kind + " " + (f.targets || []).join(", ")); },
      tell(t, dy) {
        const hit = family.bars.filter(({ f, lane }) => Math.abs(dy - 9 - 15 * lane) < 8 && f.from <= t + slack() && t - slack() <= f.to).slice(0, 3);
        return hit.map(({ f }) => f.kind + ": " + f.text + " (" + took(f.to - f.from) + ")").join(" · ");
      },
    }));
  }
  const slack = () => (2 * (view.to - view.from)) / (width - gutter);

  function leaderRow() {
    return {
      height: 22, name: "leader",
      draw(g, y) {
        for (const l of data.leaders) {
          if (l.server) bar(g, l.from, l.to, y + 4, 14, colour(data.servers.indexOf(l.server) + 3), l.server + " · term " + l.term);
          else bar(g, l.from, l.to, y + 4, 14, ink.closed);
        }
      },
      tell(t) {
        const l = data.leaders.find((l) => l.from <= t && t <= l.to);
        return l ? (l.server ? l.server + " leads in term " + l.term : "no leader") : "";
      },
    };
  }

  const gates = ["", "open", "closed", "fenced"];
  function nodeRow(node, i) {
    return {
      height: 24, name: node.name,
      draw(g, y) {
        each(node.gate, 3, (k) => {
          const state = node.gate[k + 2];
          bar(g, node.gate[k], node.gate[k + 1], y + 4, 12, state === 1 ? colour(i) : state === 2 ? ink.closed : ink.fenced, state === 1 && x(node.gate[k + 1]) - x(node.gate[k]) > 90 ? "open" : "");
        });
        strike(g, node.name, 0, data.length, y + 17, 3);
      },
      tell(t) {
        const k = at(node.gate, 3, t);
        const faults = (struck.get(node.name) || []).filter((f) => f.from <= t && t <= f.to).map((f) => f.kind);
        return node.name + ": " + (k < 0 ? "no process" : "gate " + gates[node.gate[k + 2]] + (node.why[k / 3] && node.why[k / 3] !== "NONE" ? " (" + node.why[k / 3] + ")" : "")) +
          (faults.length ? " · under " + faults.join(", ") : "");
      },
    };
  }

  function barrierRow(row) {
    return {
      height: 20, name: "barriers", more: "", title: row.changefeed,
      draw(g, y) {
        each(spans(row), 2, (k) => bar(g, spans(row)[k], spans(row)[k + 1], y + 5, 10, ink.unknown));
        g.fillStyle = ink.ink;
        for (let k = 1; k < row.events.length; k += 3) {
          const px = x(row.events[k]);
          if (row.events[k] && px >= gutter && px <= width) g.fillRect(px - 1, y + 3, 2, 14);
        }
      },
      tell(t) {
        const k = spans(row).findIndex((v, i, all) => i % 2 === 0 && v <= t + slack() && t - slack() <= all[i + 1]);
        if (k < 0) return "changefeed " + row.changefeed;
        const e = row.events.slice((k / 2) * 3, (k / 2) * 3 + 3);
        return "changefeed " + row.changefeed + ", barrier " + row.keys[k / 2] + ": blocked since " + clock(e[0], 1e3) + (e[1] ? ", written " + clock(e[1], 1e3) : ", not written") + (e[2] ? ", last passed " + clock(e[2], 1e3) : "");
      },
    };
  }
  function spans(row) {
    if (!row.spans) {
      row.spans = [];
      for (let k = 0; k < row.events.length; k += 3) {
        const known = row.events.slice(k, k + 3).filter((t) => t > 0);
        row.spans.push(Math.min(...known), Math.max(...known));
      }
    }
    return row.spans;
  }

  const odd = ["rejected: a newer owner had claimed it", "failed", "interrupted: the process exited"];
  const tall = 34;
  function drawDispatcher(g, d, y) {
    const owners = d.owners;
    for (let i = 0; i < (d.placed || []).length; i += 4) bar(g, d.placed[i], d.placed[i + 1], y + 2, 2.5, colour(d.placed[i + 2]));
    g.globalAlpha = 0.35;
    each(owners, 4, (i) => bar(g, owners[i], owners[i + 1], y + 7, 17, colour(owners[i + 2])));
    g.globalAlpha = 1;
    each(d.calls, 4, (i) => bar(g, d.calls[i], d.calls[i + 1], y + 17, 7, colour(d.calls[i + 2])));
    if (struck.size) {
      each(owners, 4, (i) => {
        if (x(owners[i + 1]) - x(owners[i]) > 2) strike(g, data.nodes[owners[i + 2]].name, owners[i], owners[i + 1], y + 24.5, 3);
      });
    }
    for (let i = 0; i < (d.overlaps || []).length; i += 2) bar(g, d.overlaps[i], d.overlaps[i + 1], y + 5, 21, ink.overlap);
    each(owners, 4, (i) => {
      const left = Math.max(gutter, x(owners[i])), room = Math.min(width, x(owners[i + 1])) - left, text = data.nodes[owners[i + 2]].name + " · " + owners[i + 3];
      g.font = "11px system-ui, sans-serif";
      if (room > 24 && g.measureText(room > 70 ? text : data.nodes[owners[i + 2]].name).width + 5 < room) {
        g.fillStyle = ink.ink; g.fillText(room > 70 ? text : data.nodes[owners[i + 2]].name, left + 3, y + 16);
      }
    });
    g.fillStyle = ink.bad;
    each(d.odd || [], 4, (i) => {
      const px = x(d.odd[i]);
      if (px < gutter) return;
      g.beginPath(); g.moveTo(px, y + 14); g.lineTo(px - 4, y + 6); g.lineTo(px + 4, y + 6); g.fill();
    });
    g.fillStyle = ink.soft;
    each(d.operators || [], 3, (i) => {
      const left = Math.max(gutter, x(d.operators[i])), right = Math.min(width, x(d.operators[i + 1]));
      g.fillRect(left, y + 29, Math.max(1.5, right - left), 2); g.fillRect(left, y + 27, 1, 5);
    });
  }
  function tellDispatcher(d, t) {
    const parts = ["dispatcher " + d.id + " (" + d.table + ")"], s = slack();
    for (let i = 0; i < d.owners.length; i += 4) {
      if (d.owners[i] <= t && t <= d.owners[i + 1]) parts.push(data.nodes[d.owners[i + 2]].name + " can write under epoch " + data.epochs + d.owners[i + 3]);
    }
    for (let i = 0; i < d.calls.length; i += 4) {
      if (d.calls[i] <= t && t <= d.calls[i + 1]) parts.push(d.calls[i + 3] > 1 ? d.calls[i + 3] + " calls by " + data.nodes[d.calls[i + 2]].name + " around here" : "a call by " + data.nodes[d.calls[i + 2]].name + " is at the sink, " + took(d.calls[i + 1] - d.calls[i]));
    }
    for (let i = 0; i < (d.odd || []).length; i += 4) if (d.odd[i] - s <= t && t <= d.odd[i + 1] + s) { parts.push("a call by " + data.nodes[d.odd[i + 2]].name + " was " + odd[d.odd[i + 3]]); break; }
    for (let i = 0; i < (d.operators || []).length; i += 3) if (d.operators[i] - s <= t && t <= d.operators[i + 1] + s) { parts.push("operator " + d.operators[i + 2] + ": " + d.kinds[i / 3]); break; }
    for (let i = 0; i < (d.overlaps || []).length; i += 2) if (d.overlaps[i] <= t && t <= d.overlaps[i + 1]) { parts.push("TWO OWNERS CAN WRITE for " + took(d.overlaps[i + 1] - d.overlaps[i])); break; }
    return parts.join(" · ");
  }

  const always = faultRows();
  if (data.leaders.length) always.push(leaderRow());
  data.nodes.forEach((n, i) => always.push(nodeRow(n, i)));
  data.barriers.forEach((b) => always.push(barrierRow(b)));
  let shown = data.dispatchers;

  // ---- painting

  function canvas(c, height) {
    const ratio = window.devicePixelRatio || 1;
    if (c.width !== Math.round(width * ratio) || c.height !== Math.round(height * ratio)) {
      c.width = Math.round(width * ratio); c.height = Math.round(height * ratio);
      c.style.width = width + "px"; c.style.height = height + "px";
    }
    const g = c.getContext("2d");
    g.setTransform(ratio, 0, 0, ratio, 0, 0);
    g.clearRect(0, 0, width, height);
    return g;
  }
  // Overlays on all rows: fault intervals and violations.
  function shade(g, height) {
    const seen = data.faults.filter((f) => f.to > view.from && f.from < view.to);
    if (seen.length <= 40) for (const f of seen) bar(g, f.from, f.to, 0, height, ink.band);
  }
  function flags(g, height) {
    for (const m of data.marks) {
      const px = x(m.at);
      if (px < gutter || px > width) continue;
      g.strokeStyle = m.broken ? ink.bad : ink.ink; g.lineWidth = m.broken ? 2 : 1; g.setLineDash([5, 3]);
      g.beginPath(); g.moveTo(px, 0); g.lineTo(px, height); g.stroke(); g.setLineDash([]);
    }
  }
  function paintRuler() {
    const g = canvas(ruler, 26), room = (view.to - view.from) / Math.max(2, (width - gutter) / 90);
    const step = [1, 2, 5, 10, 20, 50, 1e2, 2e2, 5e2, 1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6, 2e6, 5e6, 1e7, 15e6, 3e7, 6e7, 12e7, 3e8, 6e8, 18e8, 36e8].find((s) => s >= room) || 72e8;
    g.font = "11px system-ui, sans-serif"; g.fillStyle = ink.soft; g.strokeStyle = ink.soft;
    for (let t = Math.ceil(view.from / step) * step; t <= view.to; t += step) {
      const px = x(t), text = clock(t, step);
      g.beginPath(); g.moveTo(px, 20); g.lineTo(px, 26); g.stroke();
      if (px + g.measureText(text).width / 2 < width) g.fillText(text, Math.max(gutter, px - g.measureText(text).width / 2), 15);
    }
    g.fillText("time", 2, 15);
    flags(g, 26);
  }
  function paintOverview() {
    const g = canvas(overview, 30), scale = (t) => (t / data.length) * width;
    g.fillStyle = ink.band; g.fillRect(0, 0, width, 30);
    g.fillStyle = ink.fault;
    for (const f of data.faults) g.fillRect(scale(f.from), 8, Math.max(1, scale(f.to) - scale(f.from)), 14);
    for (const m of data.marks) { g.fillStyle = m.broken ? ink.bad : ink.ink; g.fillRect(scale(m.at) - 1, 0, m.broken ? 3 : 1, 30); }
    const left = scale(view.from), right = Math.max(scale(view.to), left + 4);
    g.fillStyle = ink.paper; g.globalAlpha = 0.6; g.fillRect(0, 0, left, 30); g.fillRect(right, 0, width - right, 30); g.globalAlpha = 1;
    g.strokeStyle = ink.ink; g.lineWidth = 2; g.strokeRect(left + 1, 1, right - left - 2, 28);
  }
  function paintRows() {
    const height = Math.min(scroller.clientHeight, Math.max(tall, shown.length * tall)), g = canvas(rows, height), top = scroller.scrollTop;
    shade(g, height);
    for (let i = Math.floor(top / tall); i < shown.length && i * tall < top + height; i++) {
      const y = i * tall - top, d = shown[i];
      drawDispatcher(g, d, y);
      label(g, y, tall, (gutter < 100 ? "D" : "dispatcher ") + d.id, d.table.replace(/^public\./, ""));
    }
    flags(g, height);
  }
  function paint() {
    pending = false;
    width = scroller.clientWidth; gutter = width < 600 ? 74 : 150;
    paintOverview(); paintRuler();
    let height = 0;
    for (const r of always) { r.top = height; height += r.height; }
    const g = canvas(fixed, height);
    shade(g, height);
    for (const r of always) { r.draw(g, r.top); label(g, r.top, r.height, r.name, r.more); }
    flags(g, height);
    space.style.height = shown.length * tall + "px";
    scroller.style.height = Math.min(shown.length * tall, Math.max(5 * tall, Math.min(560, 0.6 * window.innerHeight))) + "px";
    paintRows(); moveLine();
    find("count").textContent = shown.length === data.dispatchers.length ? shown.length + " dispatchers" : shown.length + " of " + data.dispatchers.length + " dispatchers";
    find("window").textContent = clock(view.from, 1e4) + " to " + clock(view.to, 1e4) + " (" + took(view.to - view.from) + ")";
  }
  function repaint() { if (!pending) { pending = true; requestAnimationFrame(paint); } }

  // ---- cursor and readout

  function moveLine() {
    const px = cursor === null ? -1 : x(cursor);
    line.style.display = px >= gutter && px <= width ? "block" : "none";
    line.style.left = px + "px";
    line.dataset.time = cursor === null ? "" : clock(cursor, (view.to - view.from) / 1e3);
  }
  function say(text) {
    if (cursor === null) { readout.textContent = "Point at a row or tap it for details."; return; }
    const leader = data.leaders.find((l) => l.from <= cursor && cursor <= l.to);
    const faults = data.faults.filter((f) => f.from <= cursor && cursor <= f.to);
    const facts = [clock(cursor, 1e3)];
    if (leader) facts.push(leader.server ? leader.server + " leads, term " + leader.term : "no leader");
    facts.push(faults.length ? "faults: " + faults.slice(0, 5).map((f) => f.kind + " " + (f.targets || []).join(", ")).join("; ") + (faults.length > 5 ? "; and " + (faults.length - 5) + " more" : "") : "no fault");
    readout.innerHTML = "";
    const strong = document.createElement("strong");
    strong.textContent = facts.join(" · ");
    readout.append(strong, document.createElement("br"), text || "");
  }
  function point(event, c) {
    const box = c.getBoundingClientRect(), px = event.clientX - box.left, py = event.clientY - box.top;
    if (px < gutter) return;
    cursor = Math.max(0, Math.min(data.length, timeAt(px)));
    moveLine();
    if (c === rows) {
      const d = shown[Math.floor((py + scroller.scrollTop) / tall)];
      say(d ? tellDispatcher(d, cursor) : "");
    } else {
      const r = always.find((r) => r.top <= py && py < r.top + r.height);
      say(r ? r.tell(cursor, py - r.top) : "");
    }
  }

  // ---- navigation

  function show(from, to) {
    const wide = Math.max(1000, Math.min(to - from, data.length || 1000));
    view.from = Math.max(0, Math.min(from, data.length - wide)); view.to = view.from + wide;
    repaint();
  }
  function zoom(factor, around) {
    const t = around === undefined ? (view.from + view.to) / 2 : around;
    show(t - (t - view.from) * factor, t - (t - view.from) * factor + (view.to - view.from) * factor);
  }
  const pan = (fraction) => show(view.from + fraction * (view.to - view.from), view.to + fraction * (view.to - view.from));
  function go(t, wide) { cursor = t; show(t - 0.62 * wide, t + 0.38 * wide); say(""); }
  // The nearest point of interest after the middle of the window, or before it.
  function next(way) {
    const middle = cursor === null ? (view.from + view.to) / 2 : cursor;
    const stops = data.marks.map((m) => m.at).concat(data.faults.map((f) => f.from)).filter((t) => (t - middle) * way > 1000).sort((a, b) => (a - b) * way);
    if (stops.length) go(stops[0], Math.min(view.to - view.from, 2e7));
  }
  const acts = {
    in: () => zoom(0.5), out: () => zoom(2), all: () => show(0, data.length), left: () => pan(-0.5), right: () => pan(0.5),
    next: () => next(1), previous: () => next(-1),
  };
  for (const button of root.querySelectorAll("button[data-act]")) button.addEventListener("click", acts[button.dataset.act]);
  const keys = { ArrowLeft: "left", ArrowRight: "right", "+": "in", "=": "in", "-": "out", 0: "all", n: "next", p: "previous" };
  frame.addEventListener("keydown", (e) => { if (keys[e.key] && !e.ctrlKey && !e.metaKey && e.target.tagName !== "INPUT") { acts[keys[e.key]](); e.preventDefault(); } });

  const fingers = new Map();
  for (const c of [fixed, rows, ruler]) {
    let start = null;
    c.addEventListener("pointerdown", (e) => {
      fingers.set(e.pointerId, e.clientX); start = { px: e.clientX, from: view.from, to: view.to, moved: false };
    });
    c.addEventListener("pointermove", (e) => {
      if (!fingers.has(e.pointerId)) { if (e.pointerType === "mouse" && c !== ruler) point(e, c); return; }
      const old = [...fingers.values()];
      fingers.set(e.pointerId, e.clientX);
      if (fingers.size === 2) { // pinch
        const now = [...fingers.values()], box = c.getBoundingClientRect();
        const factor = Math.max(20, Math.abs(old[0] - old[1])) / Math.max(20, Math.abs(now[0] - now[1]));
        zoom(factor, timeAt((now[0] + now[1]) / 2 - box.left));
      } else if (start && Math.abs(e.clientX - start.px) > 4) {
        if (!start.moved) c.setPointerCapture(e.pointerId);
        start.moved = true;
        const shift = ((start.px - e.clientX) / (width - gutter)) * (start.to - start.from);
        show(start.from + shift, start.to + shift);
      }
    });
    const end = (e) => {
      if (e.type === "pointerup" && start && !start.moved && fingers.size === 1 && c !== ruler) point(e, c);
      fingers.delete(e.pointerId); start = null;
    };
    c.addEventListener("pointerup", end);
    c.addEventListener("pointercancel", end);
    c.addEventListener("dblclick", (e) => zoom(0.4, timeAt(e.clientX - c.getBoundingClientRect().left)));
    c.addEventListener("wheel", (e) => {
      if (e.ctrlKey || e.metaKey) zoom(Math.exp(e.deltaY / 200), timeAt(e.clientX - c.getBoundingClientRect().left));
      else if (Math.abs(e.deltaX) > Math.abs(e.deltaY)) pan(e.deltaX / width);
      else return;
      e.preventDefault();
    }, { passive: false });
  }
  const centre = (e) => {
    if (!(e.buttons & 1)) return;
    const t = ((e.clientX - overview.getBoundingClientRect().left) / width) * data.length, half = (view.to - view.from) / 2;
    show(t - half, t + half);
  };
  overview.addEventListener("pointerdown", centre);
  overview.addEventListener("pointermove", centre);
  scroller.addEventListener("scroll", paintRows);
  find("filter").addEventListener("input", (e) => {
    wanted = e.target.value.trim().toLowerCase();
    const owners = (d) => d.owners.filter((_, i) => i % 4 === 2).map((n) => data.nodes[n].name);
    shown = !wanted ? data.dispatchers : data.dispatchers.filter((d) => String(d.id) === wanted || d.table.toLowerCase().includes(wanted) || owners(d).includes(wanted));
    scroller.scrollTop = 0; repaint();
  });
  for (const link of document.querySelectorAll('[data-go][data-for="' + root.id + '"]')) {
    link.addEventListener("click", () => { go(Number(link.dataset.go), 4e6); root.scrollIntoView({ behavior: "auto", block: "start" }); });
  }

  learnColours();
  window.matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => { learnColours(); repaint(); });
  new ResizeObserver(repaint).observe(frame);
  say(""); paint();
  root.dataset.drawn = String(data.dispatchers.length);
}

for (const root of document.querySelectorAll(".timeline")) timeline(root);
for (const button of document.querySelectorAll("button.copy")) {
  button.addEventListener("click", async () => {
    const code = button.previousElementSibling;
    try { await navigator.clipboard.writeText(code.textContent); button.textContent = "copied"; } catch {
      getSelection().selectAllChildren(code); button.textContent = "selected: copy it"; // a file:// page may not write to the clipboard
    }
  });
}
