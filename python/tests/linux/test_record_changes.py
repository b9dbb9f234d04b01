"""`polity record` notices each change that matters, and takes no old result for finished work."""

import os
import shutil

import pytest
from test_record import UNVERIFIED, USAGE, Folder


@pytest.fixture
def folder(user, project):
    return Folder(user, project)


def staleness(folder: Folder) -> str | None:
    [step] = folder.steps()
    return step["stale"]


def test_an_edit_counts_in_an_input_that_is_also_a_log(folder):
    """A notebook that runs in place is such a file."""
    folder.write({"notebook": "first\n"})
    folder.record("--log notebook -- bash -c 'cp notebook out; echo ran >> notebook'")
    assert staleness(folder) is None
    folder.polity("verify .")
    folder.write({"notebook": "second\n"})
    assert "is stale" in " ".join(folder.polity("verify .", UNVERIFIED).split())
    folder.record()
    assert (folder.read("out"), folder.read("notebook")) == ("second\n", "second\nran\n")


def test_a_neighbour_with_the_name_of_the_box_directory_is_not_the_project(folder):
    folder.write({"inner/polity.lock": folder.read("polity.lock"), "inner/raw": "1", "out/a": ""})
    inner = Folder(folder.user, folder.root / "inner")
    printed = inner.polity("record -- cp raw ../out/x", USAGE)
    assert "no recorded steps" in inner.polity("verify .", USAGE)
    inner.follow(printed, "record --root")
    assert folder.read("out/x") == "1"
    assert not (inner.root / "x").exists()


def test_dropped_files_and_annexed_inputs_are_named(folder):
    script = "cp old copy; ln -s copy latest; cp raw ~/figure; cat annexed; true"
    folder.write({"a.sh": script, "raw": "1", ".git/annex/objects/key": "2"})
    (folder.root / "old").symlink_to("raw")
    (folder.root / "annexed").symlink_to(".git/annex/objects/key")
    printed = folder.polity("record -- bash a.sh")
    for words in ["drops the link latest.", "drops ~/figure.", "git annex unlock annexed"]:
        assert words in printed
    assert "link old" not in printed
    assert "BUT bash a.sh: " in folder.polity("publish . --dry-run -o paper.zip")


def test_directories_links_and_odd_names_make_a_step_stale(folder, tmp_path):
    script = "echo 1 > plots/a; cat raw/* far > out; echo sites/*/ >> out; echo 2 >> alias"
    folder.write({"a.sh": script, "raw/a": "", "sites/north/a": "", "counts": "1\n"})
    root = folder.root
    (root / "sites/empty").mkdir()
    (root / "far").symlink_to(tmp_path / "elsewhere")
    (root / "alias").symlink_to("counts")
    os.mkfifo(root / "raw/pipe")
    folder.record("-- bash a.sh")
    (root / "sites/empty").rmdir()
    assert staleness(folder) is None
    # The check reports the first reason, so these changes come in the reverse of its order.
    (root / "plots").mkdir()
    assert staleness(folder) == "plots is new"
    (root / os.fsdecode(b"raw/m\xe4rz")).touch()
    assert staleness(folder) == "raw/m\ufffdrz is new"
    (root / "far").unlink()
    (root / "far").touch()
    assert staleness(folder) == "far is in the project now"
    shutil.rmtree(root / "sites/north")
    assert staleness(folder) == "sites/north is missing"


def test_a_link_to_outside_data_may_get_another_target(folder, tmp_path):
    Folder(folder.user, tmp_path).write({"v1/a": "1", "v2/a": "2", "v3/a": "3"})
    links = [tmp_path / "latest", folder.root / "data"]
    for link in links:
        link.symlink_to(tmp_path / "v1")
    folder.record(f"--outside {links[0]} --outside data --stdout out -- cat {links[0]}/a data/a")
    assert staleness(folder) is None
    for link, version in zip(links, ["v2", "v3"], strict=True):
        link.unlink()
        link.symlink_to(tmp_path / version)
        assert str(staleness(folder)).endswith(f"{link.name}/a changed")
    folder.follow(folder.polity("record", 1), "record --outside")
    assert folder.read("out") == "23"


def test_make_builds_its_results_again_and_keeps_its_sources(folder):
    rules = """.PHONY: inner run
inner: fit.sh run ; $(MAKE) -C output
fit.sh: helper.sh ; @touch $@
run: ; bash run
"""
    inner = "a b &: ; bash ../fit.sh | tee a b\n"
    folder.write({"Makefile": rules, "output/Makefile": inner, "run": "true", "helper.sh": ""})
    folder.write({"fit.sh": "echo fitted", "output/a": "old", "output/b": "old"})
    [step] = folder.record("--log made.log -- bash -c 'make -j2 > made.log'")
    assert step["wrote"] == ["output/a", "output/b"]
    assert folder.read("output/b") == "fitted\n"


@pytest.mark.parametrize("recipe", ["(cd sub && make)", "$(MAKE) --no-print-directory -C sub"])
def test_a_make_that_the_dry_run_does_not_show_also_builds_its_results(folder, recipe):
    folder.write({"Makefile": f"all: ; {recipe}; cp sub/a b\n", "sub/Makefile": "a: ; echo 2 >a\n"})
    folder.write({"sub/a": "old"})
    [step] = folder.record("-- make")
    assert (step["wrote"], folder.read("b")) == (["b", "sub/a"], "2\n")


def test_a_directory_that_make_takes_as_finished_is_named(folder):
    rules = "figures: raw ; mkdir -p $@ && cp raw $@/a\n"
    folder.write({"Makefile": rules, "raw": "new", "figures/a": "old"})
    folder.follow(folder.polity("record -- make figures", USAGE), "record --hide figures")
    assert folder.read("figures/a") == "new"


def test_hiding_without_a_command_reaches_only_the_step_that_computes_the_file(folder):
    folder.write({"a.sh": "[ -e fit.rds ] || echo new > fit.rds; cp fit.rds a", "fit.rds": "old"})
    folder.record("-- bash a.sh")
    folder.record("-- cp fit.rds b")
    assert [step["wrote"] for step in folder.record("--hide fit.rds")] == [["a", "fit.rds"], ["b"]]
    assert "Your options affect no step" in folder.polity("record --log b")


def test_knitr_finds_no_cached_chunk_under_any_cache_path(folder):
    # With the last two options, knitr does not need the package codetools.
    options = 'cache=TRUE, cache.path="saved/x-", cache.vars="x", cache.globals="x"'
    report = "```{r fit, " + options + '}\n(x <- readLines("raw"))\n```\n'
    folder.write({"a.Rmd": report, "raw": "first\n"})
    line = """-- Rscript -e 'knitr::knit("a.Rmd")'"""
    folder.record(line)
    folder.polity("record --forget a.md")
    folder.write({"raw": "second\n"})
    folder.record(line)
    assert "second" in folder.read("a.md")


def test_the_root_is_where_here_finds_it(user, tmp_path):
    Folder(user, tmp_path / "birds").write({"DESCRIPTION": "Package: birds\n", "paper/a.R": ""})
    printed = Folder(user, tmp_path / "birds/paper").polity("record --list")
    assert "birds has no recorded steps" in printed
