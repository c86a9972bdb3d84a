"""Records for tests that fill disks."""

import random


def incompressible_lines(n_bytes: int, line_bytes: int) -> bytes:
    """As many whole lines as fit. They lack the bytes by which a server would take them for UTF-16."""
    n_lines = n_bytes // line_bytes
    lines = bytearray(random.randbytes(n_lines * line_bytes).translate(bytes.maketrans(b"\r\n\0\xff", b"rn0f")))
    lines[line_bytes - 1 :: line_bytes] = b"\n" * n_lines
    return bytes(lines)
