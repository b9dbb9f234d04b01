"""A decoder and an encoder of JPEG for Pillow, which is compiled without libjpeg."""

import struct
from typing import Any

import _polity_formats
from PIL import Image, ImageChops, ImageFile

from .notes import note

_DEFAULT_QUALITY = 75
# Pillow's arguments for an encoder.
_ARGUMENTS = (
    "rawmode quality progressive smooth optimize keep_rgb streamtype dpi subsampling "
    "restart_marker_blocks restart_marker_rows qtables comment extra exif"
)
_EXIF_MARKER = b"\xff\xe1"
_COMMENT_MARKER = b"\xff\xfe"


class _Decoder(ImageFile.PyDecoder):
    _pulls_fd = True

    def decode(self, buffer: Any) -> tuple[int, int]:
        assert self.fd is not None
        try:
            is_strict = not ImageFile.LOAD_TRUNCATED_IMAGES
            pixels, space = _polity_formats.jpeg_decode(self.fd.read(), is_strict)
        except ValueError as error:
            raise OSError(
                f"the JPEG image is damaged or uses an unsupported feature ({str(error).strip()}); "
                "save it again on your machine"
            ) from None
        if space == "YCCK":
            size = self.state.xsize, self.state.ysize
            *colors, black = Image.frombytes("CMYK", size, pixels).split()
            inks = ImageChops.invert(Image.merge("YCbCr", colors).convert("RGB")).split()
            pixels = Image.merge("CMYK", [*inks, black]).tobytes()
        self.set_as_raw(pixels, self.args[0])
        return -1, 0


class _Encoder(ImageFile.PyEncoder):
    """Writes baseline files without subsampling, and names the options that it ignores."""

    _pushes_fd = True

    def encode(self, bufsize: int) -> tuple[int, int, bytes]:
        options = dict(zip(_ARGUMENTS.split(), self.args, strict=True))
        used = ("rawmode", "quality", "dpi", "qtables", "comment", "extra", "exif")
        _, quality, dpi, tables, comment, segments, exif = map(options.pop, used)
        if tables or self.mode == "CMYK":
            raise OSError(
                "JPEG in CMYK or with quantization tables cannot be written here; "
                "use .convert('RGB'), and a number as the quality"
            )
        # A subsampling of -1 is the default, and 0 means none.
        if ignored := [name for name, value in options.items() if value and value != -1]:
            note(f"these options of JPEG have no effect here: {', '.join(ignored)}")
        mode = "L" if self.mode in ("1", "L") else "RGB"
        image = Image.Image()._new(self.im).convert(mode)  # type: ignore[arg-type]
        quality = _DEFAULT_QUALITY if quality < 0 else min(max(quality, 1), 100)
        file = _polity_formats.jpeg_encode(image.tobytes(), mode, *image.size, quality, *dpi)
        segments = _segment(_EXIF_MARKER, exif) + segments + _segment(_COMMENT_MARKER, comment)
        # They follow the SOI marker and the JFIF segment, whose length is at offset 4.
        start = 4 + struct.unpack_from(">H", file, 4)[0]
        file = file[:start] + segments + file[start:]
        return len(file), 1, file


def _segment(marker: bytes, content: bytes | str | None) -> bytes:
    content = content.encode() if isinstance(content, str) else content
    return marker + struct.pack(">H", len(content) + 2) + content if content else b""


def install(plugin: Any) -> None:
    """Takes `PIL.JpegImagePlugin`."""
    Image.register_decoder("jpeg", _Decoder)
    Image.register_encoder("jpeg", _Encoder)
    # Only libjpeg can decode an image at a smaller size. Callers then scale it themselves.
    plugin.JpegImageFile.draft = Image.Image.draft
