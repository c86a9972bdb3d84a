"""Generated patterns find the topics that RE2 itself matches, or are rejected for a known reason."""

import os
import random
import socket
import struct

from broker import WAIT, admin_client, server
from confluent_kafka.admin import NewTopic
from programs import KAFKA

N_PATTERNS = int(os.environ.get("PROGLOG_PATTERNS", 500))
INVALID_REGULAR_EXPRESSION = 128

NAMES = "a b e k s z A K S 0 1 9 - _ aa ab a- a. a1 aA -a .a a-b a.b a_b ba aaa aab Ab 11".split()
CHARACTERS = [*"aaabeksAKz019-_. #é\u212a\u017f", *r"\- \. \_ \141 \x61 \x{2d} \0 \55 \n \<".split()]
ESCAPED_CLASSES = r"\w \W \d \D \s \S".split()
NAMED_CLASSES = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit".split()
REPETITIONS = "* + ? *? +? ?? {2} {0} {1,} {1,2} {0,3}?".split()
GROUPS = "( (?: (?i: (?-i: (?P<n> (?<m>".split()
# Pieces on which dialects disagree, or that are wrong in most places.
ODDITIES = [*"[]{}()|*+?^$\\-&~:,", *r"&& -- ~~ [: :] [^e] \Q \E \b \B \A \z \Z \1 \8 \x \e \u0061 \b{start}".split()]
ODDITIES += r"(?i) (?-i) (?x) (?) (?U) (?ms) (?-) {,2} {01} {2,1} \pL".split()
# RE2 in C++ accepts a few patterns that Kafka's RE2/J rejects, and the server has no Unicode classes.
KNOWN_REASONS = ["another group has this name", "unknown name between `[:`", "Unicode classes"]


def class_item(dice: random.Random) -> str:
    return dice.choice(
        [
            dice.choice(CHARACTERS),
            "-".join(sorted(dice.choices(CHARACTERS, k=2))),
            dice.choice(ESCAPED_CLASSES),
            dice.choice(["-", "&&", "--", "[", "^", dice.choice(ODDITIES)]),
            f"[:{dice.choice(['', '^'])}{dice.choice(NAMED_CLASSES)}:]",
        ]
    )


def item(dice: random.Random, depth: int) -> str:
    roll = dice.random()
    if roll < 0.4:
        text = dice.choice(CHARACTERS + ESCAPED_CLASSES)
    elif roll < 0.7:
        inside = "".join(class_item(dice) for _ in range(dice.randint(1, 3)))
        text = f"[{dice.choice(['', '', '^', ']'])}{inside}]"
    elif roll < 0.75:
        text = r"\Q" + "".join(dice.choices("ab.-\\", k=dice.randint(0, 2))) + r"\E"
    elif roll < 0.85 and depth < 2:
        text = f"{dice.choice(GROUPS)}{generate(dice, depth + 1)})"
    else:
        text = dice.choice(ODDITIES)
    return text + (dice.choice(REPETITIONS) if dice.random() < 0.3 else "")


def generate(dice: random.Random, depth: int = 0) -> str:
    lengths = dice.choices([1, 1, 2, 3], k=dice.choice([1, 1, 2]))
    branches = ["".join(item(dice, depth) for _ in range(length)) for length in lengths]
    return dice.choice(["", "", "", "(?i)"]) + "|".join(branches)


def compact(text: str) -> bytes:
    size = len(text.encode()) + 1
    return bytes([size] if size < 128 else [size & 127 | 128, size >> 7]) + text.encode()


def join(connection: socket.socket, pattern: str) -> set[bytes] | str:
    """Joins a group anew. Returns the ids of the assigned topics, or the response that rejects the pattern."""
    request = struct.pack(">hhihb", 68, 1, 1, 0, 0) + compact("g") + compact("m")
    request += struct.pack(">ibbib", 0, 0, 0, 60_000, 1) + compact(pattern) + b"\0\1\0"
    connection.sendall(struct.pack(">i", len(request)) + request)
    (length,) = struct.unpack(">i", connection.recv(4, socket.MSG_WAITALL))
    response = connection.recv(length, socket.MSG_WAITALL)
    (error,) = struct.unpack_from(">h", response, 9)
    if error == INVALID_REGULAR_EXPRESSION:
        return response.decode(errors="ignore")
    assert error == 0, error
    # Each topic has its id, one partition, and no tagged fields.
    n_topics, topics = response[23] - 1, response[24:]
    return {topics[22 * number :][:16] for number in range(n_topics)}


def check_patterns_mean_what_they_mean_in_re2() -> None:
    import re2

    options = re2.Options()
    options.log_errors = False
    seed = int(os.environ.get("PROGLOG_SEED", 1))
    dice, n_found = random.Random(seed), 0
    host, port = KAFKA.split(":")
    with server("--fsync never"), socket.create_connection((host, int(port))) as connection:
        admin = admin_client()
        for future in admin.create_topics([NewTopic(name, 1) for name in NAMES]).values():
            future.result(WAIT)
        name_of = {join(connection, re2.escape(name)).pop(): name for name in NAMES}
        for _ in range(N_PATTERNS):
            pattern = generate(dice)
            try:
                expected = set(filter(re2.compile(pattern, options).fullmatch, NAMES))
            except re2.error:
                expected = None
            found = join(connection, pattern)
            what = f"PROGLOG_SEED={seed}: RE2 finds {expected} with {pattern}"
            if isinstance(found, str):
                assert expected is None or any(reason in found for reason in KNOWN_REASONS), f"{what}: {found!r}"
            else:
                assert {name_of[each] for each in found} == expected, f"{what}: OTHER TOPICS"
                n_found += bool(found)
    assert n_found > N_PATTERNS // 4, f"only {n_found} patterns have found a topic"
