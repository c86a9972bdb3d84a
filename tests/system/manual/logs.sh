# docs/logs.md needs no set-up. This file makes the checks of the manual run its session.
