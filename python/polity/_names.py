"""Lists of names that decide which files travel.

The program `polity` includes this file, and reads each list between its triple quotes:
crates/offline/src/name_lists.rs.
"""

# The modules of the interpreter. Tests compare both lists with it.
STANDARD = """
abc annotationlib antigravity argparse array ast asyncio atexit base64 bdb binascii bisect builtins
bz2 cProfile calendar cmath cmd code codecs codeop collections colorsys compileall compression
concurrent configparser contextlib contextvars copy copyreg csv ctypes curses dataclasses datetime
dbm decimal difflib dis doctest email encodings enum errno faulthandler filecmp fileinput fnmatch
fractions ftplib functools gc genericpath getopt getpass gettext glob graphlib gzip hashlib heapq
hmac html http imaplib importlib inspect io ipaddress itertools json keyword linecache locale
logging lzma mailbox marshal math mimetypes mmap modulefinder multiprocessing netrc ntpath
nturl2path numbers opcode operator optparse os pathlib pdb pickle pickletools pkgutil platform
plistlib poplib posix posixpath pprint profile profiling pstats pty py_compile pyclbr pydoc
pydoc_data pyexpat queue quopri random re reprlib rlcompleter runpy sched secrets select selectors
shelve shlex shutil signal site smtplib socket socketserver sqlite3 ssl stat statistics string
stringprep struct subprocess symtable sys sysconfig tabnanny tarfile tempfile textwrap this
threading time timeit token tokenize tomllib trace traceback tracemalloc tty turtle types typing
unicodedata unittest urllib uuid warnings wave weakref webbrowser wsgiref xml xmlrpc zipapp zipfile
zipimport zlib zoneinfo
"""
INSTALLED = """
PIL attr attrs bs4 charset_normalizer cloudpickle contourpy cycler dateutil defusedxml
et_xmlfile fontTools formulaic html5lib interface_meta isympy jinja2 joblib kiwisolver lxml
markupsafe matplotlib more_itertools mpl_toolkits mpmath narwhals networkx numpy openpyxl packaging
pandas patsy pylab pyparsing pypdf regex reportlab reportlab_mods reportlab_settings scipy seaborn
six sklearn soupsieve statsmodels sympy tabulate threadpoolctl tlz tomli_w toolz tqdm
typing_extensions tzdata webencodings wrapt xlrd xlsxwriter xmltodict yaml
"""

# The usual names of files with keys and passwords: words in them, their first parts, their endings.
SECRET_WORDS = """
access_token api_key api_keys api_token apikey apikeys auth_token credential credentials id_dsa
id_ecdsa id_ed25519 id_rsa password passwords private_key refresh_token secret secrets
service_account
"""
SECRET_STEMS = """
token
"""
SECRET_ENDINGS = """
env key p12 pem pfx
"""
