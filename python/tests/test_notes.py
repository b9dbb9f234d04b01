"""The notes of many tasks become a few lines."""

from polity._notes import Notes, notes_in


def test_each_note_is_shown_once_with_the_number_of_its_tasks():
    notes = Notes()
    notes.add("a", notes_in("warning\npolity: saved a.png\npolity: saved a.png\nsee polity: no\n"))
    notes.add("b\n", notes_in("\r 50%|polity: saved a.png\npolity: \x1b[2Jx\rOK"))
    assert notes.lines() == ["Note from 2 tasks: saved a.png", r"Note from b\n: \x1b[2Jx\rOK"]


def test_many_notes_of_one_kind_do_not_hide_another():
    notes = Notes()
    for task in range(5000):
        notes.add("a", [f"saved {task}.png"])
    notes.add("z", ["tmp/a.csv is not a result"])
    assert notes.lines()[3:] == [
        "Note from z: tmp/a.csv is not a result",
        "See 4,997 more notes in result.notes",
    ]
