"""The names that tasks get from their directories."""

from polity import _files


def test_a_new_directory_renames_no_other(tmp_path):
    for sample in ["1/S1", "1/S2", "2/S3"]:
        (tmp_path / sample / "fq").mkdir(parents=True)
        assert _files.of_each(f"{tmp_path}/*/*/fq/")["1_S1_fq"] == tmp_path / "1/S1/fq"
