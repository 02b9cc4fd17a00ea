"""Reader of the scripts of psql that the regression suite consists of."""

import re

from .wire import decode

TOKEN = re.compile(
    r"""--[^\n]*|/\*|[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(\$(?:[^\W\d]\w*)?\$).*?\1"""
    r"""|::|:'\w+'|:"\w+"|:[^\W\d]\w*|\\;|\\[^\n]*|\w[\w$]*|\s+|.""",
    re.S,
)
COPY_END = re.compile(r"^\\\.$", re.M)
# Folder of the C functions of the suite, which no server loads.
LIBRARY = "/regress-library"


class Script:
    """Splits a file into statements, and follows the commands of psql that shape them."""

    def __init__(self, path, suite):
        self.text, self.at = decode(path.read_bytes()), 0
        self.variables = {"abs_srcdir": str(suite), "abs_builddir": "/regress"}
        self.variables |= {"libdir": LIBRARY, "dlsuffix": ""}
        self.conditions = []

    def text_of(self, tokens, overrides):
        return "".join(self.expand(token, overrides) for token in tokens).strip()

    def expand(self, token, overrides):
        value = (self.variables | overrides).get(token[1:].strip("'\"")) if token[0] == ":" else None
        if value is None:
            return token
        quote = token[1] if token[1] in "'\"" else ""
        return quote + value.replace(quote, quote * 2) + quote

    def take_copy_data(self):
        end = COPY_END.search(self.text, self.at)
        if not end:
            return ""
        start, self.at = self.text.index("\n", self.at) + 1, end.end()
        return self.text[start : end.start()]

    def skip_comment(self):
        depth = 1
        for mark in re.compile(r"/\*|\*/").finditer(self.text, self.at):
            depth += 1 if mark[0] == "/*" else -1
            if depth == 0:
                self.at = mark.end()
                return

    def follow(self, name, words):
        values = [self.expand(word, {}).strip("'") for word in words]
        if name == "if":
            self.conditions.append(values[:1] in (["t"], ["true"], ["on"], ["1"]))
        elif name == "else" and self.conditions:
            self.conditions[-1] = not self.conditions[-1]
        elif name == "endif" and self.conditions:
            self.conditions.pop()
        elif name == "set" and words:
            self.variables[words[0]] = "".join(values[1:])
        elif name == "quit" and all(self.conditions):
            self.at = len(self.text)
        elif name == "copy" and "stdin" in words:
            self.take_copy_data()

    def __iter__(self):
        """Yields line, tokens (None for \\c), whether rows are ordered, and the prefix of \\gset."""
        parts, outer, depth, blocks, line = [], [], 0, 0, 0
        while match := TOKEN.match(self.text, self.at):
            token, self.at, prefix = match[0], match.end(), None
            if token == "/*":
                self.skip_comment()
                token = " "
            if token.startswith("--") or (token.isspace() and not parts):
                continue
            if token[0] == "\\" and token != "\\;":
                name, *words = re.findall(r":?'[^']*'|\S+", token[1:]) or [""]
                self.follow(name, words)
                if name in ("c", "connect"):
                    yield line, None, False, None
                if name not in ("g", "gx", "gset", "gexec", "gdesc", "crosstabview", "."):
                    continue
                if name == ".":
                    parts = []
                prefix = "".join(words[:1]) if name == "gset" else None
            elif token != ";" or depth > 0 or blocks > 0:
                if not parts:
                    line = self.text.count("\n", 0, match.start()) + 1
                parts.append(";" if token == "\\;" else token)
                depth += (token == "(") - (token == ")")
                if depth == 0 and token.isalpha():
                    outer.append(token.lower())
                    if blocks or outer[-2:] == ["begin", "atomic"]:
                        blocks += {"atomic": 1, "case": 1, "end": -1}.get(outer[-1], 0)
                continue
            if parts and all(self.conditions):
                yield line, parts, "order" in outer, prefix
            parts, outer, depth, blocks = [], [], 0, 0
