//! Finds the imports of Python code, and guesses their packages.

use crate::{
    need::{key, translate},
    pattern,
};
use protocol::linux::PackageFormat;

const STANDARD_MODULES: &str = include_str!("python_modules.txt");
const PACKAGES: &str = "sklearn=scikit-learn skimage=scikit-image skbio=scikit-bio \
    skopt=scikit-optimize sksurv=scikit-survival imblearn=imbalanced-learn cv2=py-opencv PIL=pillow \
    yaml=pyyaml bs4=beautifulsoup4 Bio=biopython dateutil=python-dateutil dotenv=python-dotenv \
    docx=python-docx pptx=python-pptx mpl_toolkits=matplotlib pylab=matplotlib osgeo=gdal \
    umap=umap-learn attr=attrs pywt=pywavelets serial=pyserial zmq=pyzmq fitz=pymupdf git=gitpython \
    pkg_resources=setuptools shapefile=pyshp Crypto=pycryptodome community=python-louvain ot=pot \
    absl=absl-py ruamel=ruamel.yaml stan=pystan pyro=pyro-ppl pyximport=cython magic=python-magic \
    allel=scikit-allel skfda=scikit-fda skfuzzy=scikit-fuzzy OpenGL=pyopengl openslide=openslide-python \
    cairo=pycairo h3=h3-py snappy=python-snappy OpenSSL=pyopenssl libsbml=python-libsbml \
    mujoco=mujoco-python nco=pynco tiledb=tiledb-py chemfiles=chemfiles-python plumed=py-plumed \
    freetype=freetype-py soxr=soxr-python tables=pytables";
/// Functions of pandas, and the modules that it imports only when they are called.
const IMPORTED_BY_CALLS: &str = "read_excel=openpyxl,xlrd ExcelFile=openpyxl,xlrd to_excel=openpyxl \
    ExcelWriter=openpyxl read_parquet=pyarrow to_parquet=pyarrow read_feather=pyarrow \
    to_feather=pyarrow read_hdf=tables to_hdf=tables read_html=lxml to_markdown=tabulate";

pub(super) struct Import {
    /// With its dots, also the leading ones.
    pub(super) module: String,
    /// The names after `from MODULE import`, which may be modules too.
    pub(super) members: Vec<String>,
    /// It is inside `try` or `if`.
    pub(super) is_conditional: bool,
}

/// The name in conda-forge, or `None` for a module that needs no package.
pub(super) fn package_of(module: &str) -> Option<String> {
    let top = module
        .split('.')
        .next()
        .filter(|top| top.is_ascii() && top.starts_with(char::is_alphabetic))?;
    let is_included =
        translate(STANDARD_MODULES, top).is_some() || top == "polity" || top.starts_with("polity_");
    (!is_included).then(|| key(PackageFormat::Wheel, translate(PACKAGES, top).unwrap_or(top)))
}

pub(super) fn imports(code: &str) -> Vec<Import> {
    let texts =
        pattern!(r#"(?s)""".*?"""|'''.*?'''|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|#[^\n]*|\\\n"#);
    let code = texts.replace_all(code, " ");
    let code = pattern!(r"import *\(([^)]*)\)").replace_all(&code, |list: &regex::Captures<'_>| {
        format!("import {}", list[1].replace('\n', " "))
    });
    let mut found = Vec::new();
    let mut condition_indent = None;
    for line in code.lines().filter(|line| !line.trim().is_empty()) {
        let indent = line.len() - line.trim_start().len();
        condition_indent = condition_indent.filter(|outer| *outer < indent);
        let keyword = line.trim_start().split([' ', ':', '(']).next();
        if matches!(keyword, Some("try" | "except" | "if" | "elif" | "else"))
            && !line.contains("__name__")
        {
            condition_indent.get_or_insert(indent);
        }
        let is_conditional = condition_indent.is_some();
        let names = |words: &[&str]| -> Vec<String> {
            words
                .join(" ")
                .split(',')
                .filter_map(|item| item.split_whitespace().next())
                .map(String::from)
                .collect()
        };
        for statement in line.split([';', ':']) {
            match &statement.split_whitespace().collect::<Vec<_>>()[..] {
                ["import", list @ ..] => {
                    let import = |module| Import { module, members: Vec::new(), is_conditional };
                    found.extend(names(list).into_iter().map(import));
                }
                ["from", module, "import" | "import*", list @ ..] => {
                    found.push(Import {
                        module: module.to_string(),
                        members: names(list),
                        is_conditional,
                    });
                }
                _ => {}
            }
        }
    }
    let calls = pattern!(r"([[:word:]]+)\(").captures_iter(&code);
    let modules = calls.filter_map(|call| translate(IMPORTED_BY_CALLS, &call[1]));
    found.extend(modules.flat_map(|list| list.split(',')).map(|module| Import {
        module: module.into(),
        members: Vec::new(),
        is_conditional: true,
    }));
    found
}
