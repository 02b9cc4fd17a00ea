#!/usr/bin/env python3
"""Stores benchmark results with date, commit and CPU, and draws them over time.

  bench_history.py record   append results from stdin (measurement, series, value; separated by tabs)
                            to docs/src/benchmarks/results.csv, and draw the chart
  bench_history.py draw     draw the chart again from the stored results
"""

import csv
import datetime
import os
import platform
import re
import subprocess
import sys
from html import escape
from pathlib import Path

DIRECTORY = Path(__file__).resolve().parent.parent / "docs/src/benchmarks"
RESULTS = DIRECTORY / "results.csv"
CHART = DIRECTORY / "history.svg"

TARGETS = {
    "throughput ÷ hardware limit": ("≥", 0.35),
    "throughput ÷ Cosmos SDK": ("≥", 15),
    "throughput ÷ CometBFT kvstore": ("≥", 1.5),
    "goodput at 200 % ÷ 100 % load": ("≥", 0.9),
    "CPU cores at 10 % load": ("≤", 0.25),
    "p99 ÷ p50 at 50 % load": ("≤", 4),
    "received ÷ unique bytes at 10 % load": ("≤", 1.3),
    "received ÷ unique bytes at 100 % load": ("≤", 1.15),
    "pgbench select-only ÷ PostgreSQL": ("≥", 1),
    "pgbench tpcb-like ÷ PostgreSQL": ("≥", 1),
}
COLORS = {"tendermint": "#0072b2", "pbft": "#d55e00", "pyralog": "#333333"}

# Sizes in pixels: of a panel, of the plot within it, and of the legend.
PANEL_WIDTH, PANEL_HEIGHT = 370, 150
PLOT_LEFT, PLOT_TOP, PLOT_WIDTH, PLOT_HEIGHT = 50, 32, 280, 85
LEGEND_HEIGHT = 30


def describe_cpu():
    info = Path("/proc/cpuinfo")
    model = re.search(r"^model name\s*: (.*)", info.read_text(), re.M) if info.exists() else None
    return f"{model[1] if model else platform.machine()}, {os.cpu_count()} cores"


def describe_commit():
    def git(*arguments):
        return subprocess.check_output(["git", *arguments], cwd=DIRECTORY, text=True).strip()

    # The commit of programs that were built elsewhere is not that of this checkout.
    if os.environ.get("PYRALOG_BENCH_BIN"):
        return os.environ.get("PYRALOG_BENCH_COMMIT", "unknown")
    has_changes = git("status", "--porcelain", "--", ":/", ":(top,exclude)docs")
    return git("rev-parse", "--short=8", "HEAD") + ("-dirty" if has_changes else "")


def record(lines):
    run = [datetime.date.today().isoformat(), describe_commit(), describe_cpu()]
    rows = []
    for line in lines:
        measurement, series, value = line.rstrip("\n").split("\t")
        if measurement not in TARGETS or series not in COLORS:
            sys.exit(f"error: unknown result {line!r}; add it to TARGETS or COLORS in {__file__}")
        relation, target = TARGETS[measurement]
        is_met = float(value) >= target if relation == "≥" else float(value) <= target
        verdict = "met" if is_met else "missed"
        print(f"{measurement:38} {series:10} {value:>6}   target {relation} {target:<4} {verdict}")
        rows.append([*run, measurement, series, value])
    with RESULTS.open("a", encoding="utf-8", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows(rows)
    print("\nThe results were added to docs/src/benchmarks.")


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(content)}</text>'


def draw_panel(measurement, rows, first, last):
    relation, target = TARGETS[measurement]
    top = 1.1 * max([target, *(float(row["value"]) for row in rows)])
    right, bottom = PLOT_LEFT + PLOT_WIDTH, PLOT_TOP + PLOT_HEIGHT

    def x(row):
        days = (datetime.date.fromisoformat(row["date"]) - first).days
        return PLOT_LEFT + PLOT_WIDTH * days / max((last - first).days, 1)

    def y(value):
        return bottom - PLOT_HEIGHT * float(value) / top

    yield text(10, 18, measurement, 'font-weight="bold"')
    yield f'<path d="M{PLOT_LEFT} {PLOT_TOP}V{bottom}H{right}" fill="none" stroke="#999"/>'
    yield f'<path d="M{PLOT_LEFT} {y(target):.0f}H{right}" stroke="#009e73" stroke-dasharray="4"/>'
    yield text(PLOT_LEFT - 6, y(target) + 4, f"{relation} {target}", 'text-anchor="end" fill="#007a59"')
    yield text(PLOT_LEFT - 6, bottom + 4, "0", 'text-anchor="end"')
    yield text(PLOT_LEFT, bottom + 16, first.isoformat())
    yield text(right, bottom + 16, last.isoformat(), 'text-anchor="end"')
    for series, color in COLORS.items():
        own = [row for row in rows if row["series"] == series]
        # Results of different processors are not comparable, so no line joins them.
        for cpu in sorted({row["cpu"] for row in own}):
            points = [f"{x(row):.0f},{y(row['value']):.0f}" for row in own if row["cpu"] == cpu]
            yield f'<polyline points="{" ".join(points)}" fill="none" stroke="{color}"/>'
        for row in own:
            title = escape(f"{row['value']}: {row['date']}, {row['commit']}, {row['cpu']}")
            position = f'cx="{x(row):.0f}" cy="{y(row["value"]):.0f}"'
            yield f'<circle {position} r="3" fill="{color}"><title>{title}</title></circle>'


def draw():
    with RESULTS.open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    dates = [datetime.date.fromisoformat(row["date"]) for row in rows]
    width, height = 2 * PANEL_WIDTH, LEGEND_HEIGHT + PANEL_HEIGHT * ((len(TARGETS) + 1) // 2)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}"'
        ' font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        text(10, 18, "● Tendermint", f'fill="{COLORS["tendermint"]}"'),
        text(120, 18, "● PBFT", f'fill="{COLORS["pbft"]}"'),
        text(195, 18, "● single server", f'fill="{COLORS["pyralog"]}"'),
        text(315, 18, "- - target", 'fill="#007a59"'),
    ]
    for index, measurement in enumerate(TARGETS):
        left, top = index % 2 * PANEL_WIDTH, LEGEND_HEIGHT + index // 2 * PANEL_HEIGHT
        own = [row for row in rows if row["measurement"] == measurement]
        panel = draw_panel(measurement, own, min(dates), max(dates))
        parts += [f'<g transform="translate({left} {top})">', *panel, "</g>"]
    CHART.write_text("\n".join([*parts, "</svg>", ""]), encoding="utf-8")


if sys.argv[1:] not in (["record"], ["draw"]):
    sys.exit(__doc__)
if sys.argv[1] == "record":
    record(sys.stdin)
draw()
