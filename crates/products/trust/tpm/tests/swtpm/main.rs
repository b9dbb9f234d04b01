//! Enrolment and quotes, against `swtpm`.

#![allow(clippy::unwrap_used)]

mod software_tpm;

use aws_lc_rs::digest::{SHA256, digest};
use software_tpm::SoftwareTpm;
use std::{
    fs,
    os::unix::net::UnixListener,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};
use tpm::{BootQuote, EndorsementKey, Error, Makers, SigningKey, Tpm};

const HOLDER: [u8; 32] = [1; 32];
const CHALLENGE: [u8; 32] = [0x22; 32];

fn open(chip: &SoftwareTpm) -> Tpm {
    Tpm::new(chip.tcti(), chip.dir.path().into(), HOLDER, Duration::from_secs(60))
}

fn keys(tpm: &mut Tpm) -> (EndorsementKey, SigningKey) {
    let identity = tpm.identity().unwrap();
    let signing = SigningKey::parse(&identity.signing_key, &HOLDER).unwrap();
    (EndorsementKey::parse(&identity.endorsement_key).unwrap(), signing)
}

fn read(chip: &SoftwareTpm, name: &str) -> Vec<u8> {
    fs::read(chip.dir.path().join(name)).unwrap()
}

#[test]
fn only_a_tpm_with_both_keys_opens_a_credential_and_no_handle_stays() {
    let chips = [None; 2].map(SoftwareTpm::start);
    let mut tpms = chips.each_ref().map(open);
    let [(endorsement, signing), (_, foreign)] = tpms.each_mut().map(keys);
    // As after `kill -9` during an activation.
    chips[0].tool("startauthsession --policy-session -S session");
    let credential = endorsement.credential(&signing, &[7; 32]).unwrap();
    assert_eq!(tpms[0].activate(&credential).unwrap(), [7; 32]);
    let mixed = endorsement.credential(&foreign, &[7; 32]).unwrap();
    for (tpm, chip) in tpms.iter_mut().zip(&chips) {
        assert!(matches!(tpm.activate(&mixed), Err(Error::Tool { .. })));
        let wrong_size = [&credential[..8], &[0, 69, 0], &credential[10..]].concat();
        for malformed in [credential[..20].to_vec(), wrong_size, credential.repeat(2)] {
            assert!(matches!(tpm.activate(&malformed), Err(Error::Credential)));
        }
        for kind in ["transient", "persistent", "loaded-session", "saved-session"] {
            assert_eq!(chip.tool(&format!("getcap handles-{kind}")), "", "{kind}");
        }
    }
    chips[0].tool("readpublic -c ek.ctx -f der -o key.der");
    assert_eq!(digest(&SHA256, &read(&chips[0], "key.der")).as_ref(), endorsement.fingerprint());
}

#[test]
fn a_quote_holds_only_for_its_challenge_its_tpm_and_its_values() {
    let [chip, other] = [None; 2].map(SoftwareTpm::start);
    let mut tpm = open(&chip);
    let (_, key) = keys(&mut tpm);
    let before = tpm.quote(&CHALLENGE).unwrap();
    chip.measure(11);
    let after = tpm.quote(&CHALLENGE).unwrap();
    let mut expected = key.verify(&before, &CHALLENGE).unwrap();
    let extended = digest(&SHA256, &[[0; 32], [0xab; 32]].concat());
    expected.insert(11, extended.as_ref().try_into().unwrap());
    assert_eq!(key.verify(&after, &CHALLENGE).unwrap(), expected);

    assert!(matches!(key.verify(&before, &[3; 32]), Err(Error::Replayed)));
    let foreign = open(&other).quote(&CHALLENGE).unwrap();
    assert!(matches!(key.verify(&foreign, &CHALLENGE), Err(Error::Signature)));
    let old_values = BootQuote { values: before.values.clone(), ..after };
    assert!(matches!(key.verify(&old_values, &CHALLENGE), Err(Error::Values)));
    // Register 16 still has the old value of 11, so this quote has the old digest.
    let (pcrs, challenge) = ("0,1,2,3,4,5,6,7,8,9,12,13,14,15,16", "22".repeat(32));
    chip.tool(&format!("quote -c ak.ctx -l sha256:{pcrs} -q {challenge} -m m -s s -f plain"));
    let shifted = BootQuote { statement: read(&chip, "m"), signature: read(&chip, "s"), ..before };
    assert!(matches!(key.verify(&shifted, &CHALLENGE), Err(Error::Values)));
}

#[test]
fn a_key_with_another_holder_or_any_other_attribute_is_refused() {
    let identity = open(&SoftwareTpm::start(None)).identity().unwrap();
    let (signing, endorsement) = (identity.signing_key, identity.endorsement_key);
    assert!(matches!(SigningKey::parse(&signing, &[2; 32]), Err(Error::ForeignKey)));
    // Everything before the point: sizes, algorithms, attributes and policy.
    for bit in 0..54 * 8 {
        let mut changed = signing.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(SigningKey::parse(&changed, &HOLDER).is_err(), "bit {bit}");
    }
    assert!((0..signing.len()).all(|end| SigningKey::parse(&signing[..end], &HOLDER).is_err()));
    assert!((0..endorsement.len()).all(|end| EndorsementKey::parse(&endorsement[..end]).is_err()));
}

#[test]
fn a_certificate_holds_only_for_its_key_its_issuer_and_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let identity = open(&SoftwareTpm::start(Some(dir.path()))).identity().unwrap();
    let key = EndorsementKey::parse(&identity.endorsement_key).unwrap();
    let pem = |name| fs::read_to_string(dir.path().join(name)).unwrap();
    let (root, issuer) = (pem("swtpm-localca-rootca-cert.pem"), pem("issuer.pem"));
    let makers = Makers::from_pem(&format!("{root}{issuer}").replace('\n', "\r\n")).unwrap();
    let (now, stored) = (UNIX_EPOCH.elapsed().unwrap(), identity.certificate);
    let padded = [&stored[..], &[0xff; 40]].concat();
    assert_eq!(makers.check(&key, &padded, now).unwrap(), "CN=swtpm-localca");

    let mut damaged = stored.clone();
    *damaged.last_mut().unwrap() ^= 1;
    let (other, _) = keys(&mut open(&SoftwareTpm::start(None)));
    for (result, reason) in [
        (makers.check(&key, &damaged, now), "none of the given makers"),
        (makers.check(&other, &stored, now), "another TPM"),
        (makers.check(&key, &stored, Duration::ZERO), "valid only from"),
        (makers.check(&key, &stored[..99], now), "cannot be read"),
        (makers.check(&key, &[], now), "is missing"),
        (Makers::from_pem(&root).unwrap().check(&key, &stored, now), "'CN=swtpm-localca'"),
    ] {
        assert!(result.unwrap_err().to_string().contains(reason), "{reason}");
    }
    assert!(Makers::from_pem("").is_err() && Makers::from_pem(&issuer[..200]).is_err());
}

/// Certificates as recent Intel processors have them: three authorities between the maker and the
/// key, all with P-384. The other files are variants that must be refused.
const CHAIN: &str = r#"set -e
authority='basicConstraints=critical,CA:true'
for name in maker rom kernel ptt; do openssl ecparam -name secp384r1 -genkey -out $name.key; done
openssl req -x509 -key maker.key -subj /CN=maker -out maker
issue() {
    file=$1 name=$2 issuer=$3; printf "$4" > extensions; shift 4
    openssl req -new -key $name.key -subj /CN=$name | openssl x509 -req -sha384 -set_serial 1 \
        -CA $issuer -CAkey $issuer.key -extfile extensions -outform der -out $file "$@"
}
issue rom rom maker $authority,pathlen:2
issue short rom maker $authority,pathlen:1
issue kernel kernel rom $authority
issue leaf kernel rom basicConstraints=CA:false
issue signer kernel rom "$authority\nkeyUsage=digitalSignature"
issue expired kernel rom $authority -days 1
issue ptt ptt kernel $authority
cp ptt.key ek.key
issue ek ek ptt extendedKeyUsage=2.23.133.8.1 -force_pubkey key.pem
issue other ek ptt basicConstraints=CA:false -force_pubkey key.pem
openssl x509 -in ek -out ek.crt
cat ptt kernel rom | split -b 900 -d - part
"#;

#[test]
fn a_stored_chain_leads_to_the_maker_only_through_authorities() {
    let chip = SoftwareTpm::start(None);
    let mut tpm = open(&chip);
    let (key, _) = keys(&mut tpm);
    chip.tool("readpublic -c ek.ctx -f pem -o key.pem");
    let made = Command::new("sh").args(["-c", CHAIN]).current_dir(&chip.dir).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    // The chain spans two indexes, the second has padding, and the third is unwritten.
    (0..3).for_each(|at| drop(chip.tool(&format!("nvdefine 0x1c0010{at} -s 900"))));
    (0..2).for_each(|at| drop(chip.tool(&format!("nvwrite 0x1c0010{at} -i part0{at}"))));
    let makers = Makers::from_pem(&String::from_utf8(read(&chip, "maker")).unwrap()).unwrap();
    let now = UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(2 * 86_400);
    let stored = tpm.identity().unwrap().certificate;
    assert_eq!(makers.check(&key, &stored, now).unwrap(), "CN=maker");

    let check = |files: &str| {
        let stored: Vec<u8> = files.split(' ').flat_map(|file| read(&chip, file)).collect();
        makers.check(&key, &stored, now)
    };
    assert_eq!(check("ek rom ptt kernel").unwrap(), "CN=maker");
    for (files, reason) in [
        ("ek ptt kernel", "'CN=rom'"),
        ("ek ptt kernel short", "'CN=rom'"),
        ("ek ptt leaf rom", "'CN=kernel'"),
        ("ek ptt signer rom", "'CN=kernel'"),
        ("ek ptt expired rom", "'CN=kernel'"),
        ("other ptt kernel rom", "does not say that it is for a TPM"),
    ] {
        assert!(check(files).unwrap_err().to_string().contains(reason), "{files}");
    }
}

#[test]
fn a_missing_tpm_and_a_silent_one_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let quote = |timeout_ms| {
        let tcti = format!("swtpm:path={}/tpm", dir.path().display());
        Tpm::new(tcti, dir.path().into(), HOLDER, Duration::from_millis(timeout_ms))
            .quote(&CHALLENGE)
    };
    assert!(matches!(quote(60_000), Err(Error::NoTpm(_))));
    let _silent = ["tpm", "tpm.ctrl"].map(|it| UnixListener::bind(dir.path().join(it)).unwrap());
    assert!(matches!(quote(100), Err(Error::Timeout(_))));
}
